{{- $name := include "replog.name" . -}}
{{- $region := include "replog.region" . | fromJson -}}
{{- range $kind, $outside := dict "outside" .Values.kafka.outside "region" $region }}
{{- if $outside.address }}
{{- range $member := $region.numbers }}
{{- $port := replace "{member}" $member $outside.address | splitList ":" | last }}
---
# Clients choose the member, so each member needs an address of its own.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $member }}-{{ $kind }}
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
  # Clients must reach a new leader before its next probe, and members a pod that waits to join.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $member }}
  ports:
    - name: {{ eq $kind "region" | ternary "replog" "kafka" }}
      port: {{ $port }}
      targetPort: {{ eq $kind "region" | ternary "replog" "outside" }}
      {{- if eq $outside.type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
