{{/* Also the selector, which cannot change in an existing StatefulSet. */}}
{{- define "replog.label" -}}
app.kubernetes.io/name: {{ .Release.Name }}
{{- end }}

{{- define "replog.tlsSecret" -}}
{{ .Values.tls.secret | default (printf "%s-tls" .Release.Name) }}
{{- end }}

{{/* The settings whose change restarts the pods. None may depend on the number of members. */}}
{{- define "replog.settings" -}}
listen = [::]:7400
http = [::]:7450
dir = /var/lib/replog/data
tls_ca = /etc/replog/tls/ca.crt
tls_cert = /etc/replog/tls/tls.crt
tls_key = /etc/replog/tls/tls.key
access = /etc/replog/settings/access.conf
{{ if not .Values.kafka.enabled }}# {{ end }}kafka_listen = [::]:9092
{{- with .Values.archive }}
{{ if not .location }}# {{ end }}archive = {{ .location | default "s3://BUCKET/PREFIX" }}
{{ if not .secret }}# {{ end }}archive_credentials = /etc/replog/s3/credentials
{{ if not .location }}# {{ end }}local_bytes = {{ include "replog.value" .localBytes }}
{{- end }}
{{- range $name, $value := .Values.settings }}
{{ $name }} = {{ include "replog.value" $value }}
{{- end }}
{{- end }}

{{/* YAML reads "on" as true, Helm prints 1000000 as 1e+06, and replogd reads " #" as a comment. */}}
{{- define "replog.value" -}}
{{- if kindIs "bool" . }}{{ ternary "on" "off" . }}
{{- else if not (kindIs "string" .) }}{{ toJson . }}
{{- else if regexMatch "[#;=]" . }}"{{ . }}"
{{- else }}{{ . }}
{{- end }}
{{- end }}
