apiVersion: v2
name: replog
description: A replicated write-ahead log, with a port for Kafka's clients
version: 0.9.0
appVersion: 0.9.0
# Each pod learns its number from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
