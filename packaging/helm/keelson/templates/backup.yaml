{{- if .Values.backup.enabled }}
{{- $fullname := include "keelson.fullname" . }}
{{- if not .Values.backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $fullname }}-backup
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
  annotations:
    # The snapshots remain when the release is uninstalled.
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backup.size }}
{{- end }}
{{- range $file, $schedule := .Values.backup.files }}
{{- if $schedule }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ printf "%s-%s" $fullname $file | trunc 52 | trimSuffix "-" }}
  labels:
    {{- include "keelson.labels" $ | nindent 4 }}
    app.kubernetes.io/component: backup
spec:
  schedule: {{ $schedule | quote }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels:
            {{- include "keelson.selector" $ | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- with $.Values.imagePullSecrets }}
          imagePullSecrets:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "keelson.podSecurity" $ | nindent 12 }}
          {{- with $.Values.nodeSelector }}
          nodeSelector:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $.Values.tolerations }}
          tolerations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          containers:
            - name: snapshot
              image: {{ include "keelson.image" $ }}
              imagePullPolicy: {{ $.Values.image.pullPolicy }}
              # The old file is replaced only when the new one is complete.
              {{- if ($.Values.readReplicas).count }}
              command: [keelson, backup, now]
              {{- else }}
              command: [keelson, etcdctl, snapshot, save]
              {{- end }}
              args:
                - /backup/{{ $file }}.db
                - --endpoints={{ include "keelson.scheme" $ }}://{{ $fullname }}.{{ $.Release.Namespace }}.svc:2379
                {{- if ($.Values.readReplicas).count }}
                - --endpoints={{ include "keelson.scheme" $ }}://{{ include "keelson.replicaName" $ }}.{{ $.Release.Namespace }}.svc:2379
                {{- end }}
                {{- if $.Values.tls.enabled }}
                {{- $tls := include "keelson.tlsDir" $ }}
                - --cacert={{ $tls }}/ca.crt
                - --cert={{ $tls }}/tls.crt
                - --key={{ $tls }}/tls.key
                {{- end }}
              {{- with $.Values.backup.env }}
              env:
                {{- toYaml . | nindent 16 }}
              {{- end }}
              securityContext:
                {{- include "keelson.containerSecurity" $ | nindent 16 }}
              volumeMounts:
                - name: backup
                  mountPath: /backup
                {{- if $.Values.tls.enabled }}
                - name: tls
                  mountPath: {{ include "keelson.tlsDir" $ }}
                  readOnly: true
                {{- end }}
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: {{ default (printf "%s-backup" $fullname) $.Values.backup.existingClaim }}
            {{- if $.Values.tls.enabled }}
            - name: tls
              secret:
                secretName: {{ include "keelson.tlsSecret" $ }}
                defaultMode: 0440
            {{- end }}
{{- end }}
{{- end }}
{{- end }}
