{{- $fullname := include "keelson.fullname" . }}
# For clients: one address for all members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
    app.kubernetes.io/component: client
spec:
  selector:
    {{- include "keelson.selector" . | nindent 4 }}
    app.kubernetes.io/component: member
  ports:
    - name: client
      port: 2379
      targetPort: client
---
# For members: a name for each pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-peers
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # If all members start at once, none is ready before they have found each other. A single member that starts needs no
  # name: it connects to the others, and they use the same connection.
  publishNotReadyAddresses: true
  selector:
    {{- include "keelson.selector" . | nindent 4 }}
    app.kubernetes.io/component: member
  ports:
    - name: client
      port: 2379
      targetPort: client
    - name: peer
      port: 2380
      targetPort: peer
    - name: metrics
      port: 2381
      targetPort: metrics
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "keelson.selector" . | nindent 6 }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [member, read-replica]}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: client
        - port: metrics
    - ports:
        - port: peer
      from:
        - podSelector:
            matchLabels:
              {{- include "keelson.selector" . | nindent 14 }}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [member, read-replica]}
{{- end }}
