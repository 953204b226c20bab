{{/* The config file of one pod. The argument has the chart's root, the pod's name and domain, and whether it is a founder or a replica. */}}
{{- define "keelson.configFile" -}}
{{- $root := .root }}
{{- $fullname := include "keelson.fullname" $root }}
{{- $scheme := include "keelson.scheme" $root }}
{{- $cluster := include "keelson.initialCluster" $root }}
{{- $host := printf "%s.%s" .name .domain -}}
name: {{ .name }}
data-dir: {{ include "keelson.dataDir" $root }}
listen-client-urls: {{ $scheme }}://0.0.0.0:2379
advertise-client-urls: {{ $scheme }}://{{ $host }}:2379
listen-peer-urls: {{ $scheme }}://0.0.0.0:2380
initial-advertise-peer-urls: {{ $scheme }}://{{ $host }}:2380
listen-metrics-urls: http://0.0.0.0:2381
{{- if .founder }}
initial-cluster: {{ $cluster }}
initial-cluster-token: {{ include "keelson.initialClusterToken" $root }}
{{- else }}
join: {{ regexReplaceAll "[^,=]+=" $cluster "" }}
{{- end }}
{{- if .replica }}
read-replica: true
{{- end }}
# A member whose volume is lost joins again.
auto-rejoin: true
{{- if $root.Values.tls.enabled }}
{{- $tls := include "keelson.tlsDir" $root }}
client-transport-security:
  cert-file: {{ $tls }}/tls.crt
  key-file: {{ $tls }}/tls.key
  trusted-ca-file: {{ $tls }}/ca.crt
  client-cert-auth: true
peer-transport-security:
  cert-file: {{ $tls }}/tls.crt
  key-file: {{ $tls }}/tls.key
  trusted-ca-file: {{ $tls }}/ca.crt
  client-cert-auth: true
  # Clients have certificates of the same CA. Only those of members have this name.
  allowed-hostname: {{ $fullname }}-0.{{ include "keelson.domain" $root }}
  # The addresses of pods change, and their names resolve late.
  skip-client-san-verification: true
{{- end }}
{{- range $key, $value := $root.Values.config }}
{{- /* Helm reads all numbers as floating point, and prints large ones with an exponent. */}}
{{ $key }}: {{ if kindIs "float64" $value }}{{ int64 $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- end -}}
