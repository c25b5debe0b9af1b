{{- $name := include "replog.name" . -}}
# The settings that all members share. `replogd --help` lists further ones.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{ include "replog.label" . }}
data:
  {{- $numbers := seq (int .Values.members) | splitList " " }}
  {{- $members := list }}
  {{- range $numbers }}
  {{- $members = append $members (printf "%s=%s-%s.%s:7400" . $name . $name) }}
  {{- end }}
  {{- $settings := printf "[replogd]\ncluster = %s\n%s" (join ", " $members) (include "replog.settings" .) }}
  replogd.conf: | {{- nindent 4 $settings }}
  {{- if .Values.racks }}
  {{- range $i, $member := $numbers }}
  replogd-{{ $member }}.conf: | {{- nindent 4 $settings }}
    {{- if lt $i (len $.Values.racks) }}
    rack = {{ index $.Values.racks $i }}
    {{- end }}
  {{- end }}
  {{- end }}
  access.conf: |
    {{- range $section := list "certificates" "tokens" "logs" }}
    [{{ $section }}]
    {{- range $key, $rule := get $.Values.access $section | default dict }}
    {{ include "replog.value" $key }} = {{ regexReplaceAll `\s*\n\s*` (trim $rule) " " | include "replog.value" }}
    {{- end }}
    {{- end }}
