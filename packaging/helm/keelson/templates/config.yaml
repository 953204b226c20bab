{{- /*
Each member has a config file with its name, because the image has no shell that could compute flags from the name. There
are files for more members than run, so that the cluster can grow without a restart of the others.
*/ -}}
{{- if gt (int .Values.founders) (int .Values.replicaCount) }}
{{- fail "founders is larger than replicaCount: the new cluster would never have a majority" }}
{{- end }}
{{- $fullname := include "keelson.fullname" . }}
{{- $domain := include "keelson.domain" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "keelson.labels" . | nindent 4 }}
data:
  {{- range $i := until (max 9 (int .Values.replicaCount) | int) }}
  {{ $fullname }}-{{ $i }}.yaml: |
    {{- include "keelson.configFile" (dict "root" $ "name" (printf "%s-%d" $fullname $i) "domain" $domain "founder" (lt $i (int $.Values.founders))) | nindent 4 }}
  {{- end }}
