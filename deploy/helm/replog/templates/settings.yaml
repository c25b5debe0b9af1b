# The settings that all members share. `replogd --help` lists further ones.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels:
    {{ include "replog.label" . }}
data:
  replogd.conf: |
    [replogd]
    {{- $members := list }}
    {{- range seq (int .Values.members) | splitList " " }}
    {{- $members = append $members (printf "%s=%s-%s.%s:7400" . $.Release.Name . $.Release.Name) }}
    {{- end }}
    cluster = {{ join ", " $members }}
    {{- include "replog.settings" . | nindent 4 }}
  access.conf: |
    {{- range $section := list "certificates" "tokens" "logs" }}
    [{{ $section }}]
    {{- range $name, $rule := get $.Values.access $section | default dict }}
    {{ include "replog.value" $name }} = {{ include "replog.value" $rule }}
    {{- end }}
    {{- end }}
