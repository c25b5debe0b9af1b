{{- $name := include "replog.name" . -}}
# Gives each pod a name that outlasts its address: replog-1.replog.NAMESPACE.svc.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{ include "replog.label" . }}
spec:
  clusterIP: None
  # Members become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector:
    {{ include "replog.label" . }}
  ports:
    - {name: replog, port: 7400, targetPort: replog}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: https, port: 7450, targetPort: https}
