{{- define "keelson.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "keelson.selector" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "keelson.labels" -}}
{{ include "keelson.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "keelson.image" -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}
{{- end -}}

{{/* The domain of the pods. The resolver of the pods completes it with the domain of the Kubernetes cluster. */}}
{{- define "keelson.domain" -}}
{{ include "keelson.fullname" . }}-peers.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "keelson.replicaName" -}}{{ include "keelson.fullname" . }}-replica{{- end -}}

{{- define "keelson.replicaDomain" -}}{{ include "keelson.replicaName" . }}-peers.{{ .Release.Namespace }}.svc{{- end -}}

{{/* The peer URL of each member that creates the cluster, as the value of --initial-cluster. */}}
{{- define "keelson.initialCluster" -}}
{{- range $i := until (int .Values.founders) -}}
{{- if $i }},{{ end -}}
{{ include "keelson.fullname" $ }}-{{ $i }}={{ include "keelson.scheme" $ }}://{{ include "keelson.fullname" $ }}-{{ $i }}.{{ include "keelson.domain" $ }}:2380
{{- end -}}
{{- end -}}

{{- define "keelson.scheme" -}}{{ ternary "https" "http" .Values.tls.enabled }}{{- end -}}

{{- define "keelson.initialClusterToken" -}}{{ .Release.Namespace }}/{{ include "keelson.fullname" . }}{{- end -}}

{{- define "keelson.dataDir" -}}/var/lib/keelson/{{ .Values.persistence.directory }}{{- end -}}

{{/* The job of Prometheus. The alerts and dashboards expect one for each cluster, with "keelson" in its name. */}}
{{- define "keelson.job" -}}keelson/{{ .Release.Namespace }}/{{ include "keelson.fullname" . }}{{- end -}}

{{- define "keelson.tlsSecret" -}}
{{ default (printf "%s-tls" (include "keelson.fullname" .)) .Values.tls.existingSecret }}
{{- end -}}

{{/* The directory and the flags of certificates are the same for members and for the client that saves snapshots. */}}
{{- define "keelson.tlsDir" -}}/etc/keelson/tls{{- end -}}

{{- define "keelson.podSecurity" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{- define "keelson.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}
