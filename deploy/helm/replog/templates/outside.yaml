{{- $name := include "replog.name" . -}}
{{- $outside := .Values.kafka.outside }}
{{- if $outside.address }}
{{- range $member := seq (int .Values.members) | splitList " " }}
{{- $port := replace "{member}" $member $outside.address | splitList ":" | last }}
---
# Kafka's clients choose the member, so each member needs an address of its own.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $member }}-outside
  labels:
    {{ include "replog.label" $ }}
  {{- with $outside.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ replace "{member}" $member $value | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $outside.type }}
  {{- with $outside.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  # Clients must reach a new leader before its next probe.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $member }}
  ports:
    - name: kafka
      port: {{ $port }}
      targetPort: outside
      {{- if eq $outside.type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- end }}
