{{- $name := include "replog.name" . -}}
{{- $region := include "replog.region" . | fromJson -}}
# The settings that all members share. `replogd --help` lists further ones.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{ include "replog.label" . }}
data:
  {{- $address := $region.address | default (printf "%s-{member}.%s:7400" $name $name) }}
  {{- $members := list }}
  {{- range $region.numbers }}
  {{- $members = append $members (print . "=" (replace "{member}" . $address)) }}
  {{- end }}
  {{- $settings := printf "[replogd]\ncluster = %s\n" (join ", " $members) }}
  {{- with $region.join }}
  {{- $settings = printf "%sjoin = %s\n" $settings (regexReplaceAll "[0-9]+=" (join ", " .) "") }}
  {{- end }}
  {{- $settings = print $settings (include "replog.settings" .) }}
  replogd.conf: | {{- nindent 4 $settings }}
  {{- if .Values.racks }}
  {{- range $i, $member := $region.numbers }}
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
