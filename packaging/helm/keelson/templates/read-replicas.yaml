{{- /* The stateful set of the read replicas is in statefulset.yaml. Their config map is apart, so that the members do not restart for them. */ -}}
{{- if (.Values.readReplicas).count }}
{{- $name := include "keelson.replicaName" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
data:
  {{- range $i := until (max 9 (int .Values.readReplicas.count) | int) }}
  {{ $name }}-{{ $i }}.yaml: |
    {{- include "keelson.configFile" (dict "root" $ "name" (printf "%s-%d" $name $i) "domain" (include "keelson.replicaDomain" $) "replica" true) | nindent 4 }}
  {{- end }}
---
# For clients: one address for all read replicas that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
    app.kubernetes.io/component: read-replica-client
spec:
  selector:
    {{- include "keelson.selector" . | nindent 4 }}
    app.kubernetes.io/component: read-replica
  ports:
    - name: client
      port: 2379
      targetPort: client
---
# For members and for Prometheus: a name for each read replica.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "keelson.selector" . | nindent 4 }}
    app.kubernetes.io/component: read-replica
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
{{- end }}
