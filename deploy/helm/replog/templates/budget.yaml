{{- $name := include "replog.name" . -}}
# A node is drained of a member only while all other members are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    {{ include "replog.label" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{ include "replog.label" . }}
