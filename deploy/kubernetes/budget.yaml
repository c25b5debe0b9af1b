# Rendered by deploy/helm/render.sh.
# A node is drained of a member only while all other members are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: replog
  labels:
    app.kubernetes.io/name: replog
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: replog
