{{- $sets := list (dict "name" (include "keelson.fullname" .) "component" "member" "count" .Values.replicaCount "config" "/config.yaml") }}
{{- if (.Values.readReplicas).count }}
{{- $replicas := dict "name" (include "keelson.replicaName" .) "component" "read-replica" "config" "/read-replicas.yaml" }}
{{- $sets = append $sets (merge $replicas .Values.readReplicas) }}
{{- end }}
{{- range $set := $sets }}
{{- with $ }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
spec:
  replicas: {{ ternary 0 $set.count (ne .Values.restore.file "") }}
  serviceName: {{ $set.name }}-peers
  # A member is ready when the cluster has a leader, so members cannot wait for each other. Updates are still one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "keelson.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $set.component }}
  template:
    metadata:
      labels:
        {{- include "keelson.labels" . | nindent 8 }}
        app.kubernetes.io/component: {{ $set.component }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Members read their config files only when they start.
        checksum/config: {{ include (print $.Template.BasePath $set.config) . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        {{- include "keelson.podSecurity" . | nindent 8 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "keelson.selector" . | nindent 18 }}
                  app.kubernetes.io/component: {{ $set.component }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "keelson.selector" . | nindent 20 }}
                    app.kubernetes.io/component: {{ $set.component }}
          {{- end }}
      {{- with $set.nodeSelector | default .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $set.tolerations | default .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: keelson
          image: {{ include "keelson.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [keelson, server]
          args:
            - --config-file=/etc/keelson/config/$(POD_NAME).yaml
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- range .Values.env }}
            {{- if hasPrefix "ETCD_" .name }}
            {{- fail (printf "env: members have a config file and would ignore %s: set it under config" .name) }}
            {{- end }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          # The port for metrics serves the checks without TLS: the kubelet has no certificate.
          startupProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 9
            failureThreshold: {{ div (add .Values.startupTimeout 4) 5 }}
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 9
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 9
            failureThreshold: 2
          {{- with $set.resources | default .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "keelson.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/keelson
            - name: config
              mountPath: /etc/keelson/config
              readOnly: true
            {{- if .Values.tls.enabled }}
            - name: tls
              mountPath: {{ include "keelson.tlsDir" . }}
              readOnly: true
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $set.name }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "keelson.tlsSecret" . }}
            defaultMode: 0440
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "keelson.selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $set.name }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "keelson.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $set.component }}
{{- end }}
{{- end }}
