{{- $name := include "replog.name" . -}}
{{- $region := include "replog.region" . | fromJson -}}
{{- $labels := merge (include "replog.label" . | fromYaml) (.Values.monitoring.labels | default dict) }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{ include "replog.label" . }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      interval: 15s
      tlsConfig:
        # The members share one certificate.
        serverName: {{ $name }}-{{ first $region.numbers }}.{{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret:
            name: {{ include "replog.tlsSecret" . | toYaml }}
            key: ca.crt
      # The alerts and the dashboard need these labels. A pod's name outlasts its address.
      relabelings:
        - {targetLabel: job, replacement: replog}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
        - targetLabel: cluster
          replacement: {{ .Values.monitoring.cluster | default (printf "%s/%s" .Release.Namespace $name) | quote }}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {{- merge $labels (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  replog.json: | {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
