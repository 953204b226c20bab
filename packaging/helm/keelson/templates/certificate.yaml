{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $fullname := include "keelson.fullname" . }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
spec:
  secretName: {{ include "keelson.tlsSecret" . }}
  commonName: {{ $fullname }}
  dnsNames:
    - "*.{{ include "keelson.domain" . }}"
    - {{ $fullname }}
    - {{ $fullname }}.{{ .Release.Namespace }}
    - {{ $fullname }}.{{ .Release.Namespace }}.svc
    - localhost
    {{- if (.Values.readReplicas).count }}
    {{- $replica := include "keelson.replicaName" . }}
    - "*.{{ include "keelson.replicaDomain" . }}"
    - {{ $replica }}
    - {{ $replica }}.{{ .Release.Namespace }}
    - {{ $replica }}.{{ .Release.Namespace }}.svc
    {{- end }}
  usages: [digital signature, key encipherment, server auth, client auth]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    kind: {{ .Values.tls.issuerRef.kind }}
    name: {{ required "set tls.existingSecret, or tls.issuerRef.name for cert-manager" .Values.tls.issuerRef.name }}
{{- end }}
