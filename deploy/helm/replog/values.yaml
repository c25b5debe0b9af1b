# docs/operate/kubernetes.md has the commands. All objects are named after the release.

# The number of pods. A change restarts none, and neither adds nor removes a member of the cluster:
# run `replog member add` after you raise it, and `replog member remove` before you lower it.
members: 3

image:
  repository: localhost/replog
  tag: latest
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

# The volume of each member. Kubernetes refuses a later change of these values.
storage:
  size: 20Gi
  # Empty: the default class.
  className: ""

tls:
  # The secret with ca.crt, tls.crt and tls.key. Empty: RELEASE-tls.
  secret: ""

# The sections of deploy/access.conf.example, with NAME: RULE. Changes need no restart.
access:
  certificates: {}
  tokens: {}
  logs: {}

kafka:
  # Opens port 9092 for clients within Kubernetes.
  enabled: false
  outside:
    # HOST:PORT at which other clients reach a member, with {member} for its number, such as
    # kafka-{member}.example.com:9094. Each member gets the Service RELEASE-N-outside with that
    # port. The certificate must name the hosts. Empty: no such listener.
    address: ""
    # LoadBalancer, NodePort, or ClusterIP for a proxy of your own.
    type: LoadBalancer
    # Of each Service, also with {member}.
    annotations: {}
    # The networks that a load balancer admits. Empty: all. Its node ports need a firewall.
    sourceRanges: []

archive:
  # s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX. Needs `replog archive enable`.
  location: ""
  # The secret with the file "credentials". Empty: the role of serviceAccountName, or env.
  secret: ""
  # Older records stay only in the archive. Raise it with storage.size.
  localBytes: 6G

monitoring:
  # A PodMonitor and a PrometheusRule, which need the Prometheus Operator.
  podMonitor: false
  # The alerts and the dashboard cover all clusters, so enable them in one release only.
  alerts: false
  # A ConfigMap with the label grafana_dashboard, for Grafana's sidecar.
  dashboard: false
  # Labels of these three objects, by which Prometheus or Grafana selects them.
  labels: {}
  # The label "cluster" of the metrics. Empty: NAMESPACE/RELEASE.
  cluster: ""

# Further settings from `replogd --help`, such as log_format: json. A change restarts the members.
# Write sizes like 1.5G, and durations like 1h30m. A member checks their range when it starts.
settings: {}

# No limit for the processor: a throttled leader misses its heartbeats.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 2Gi

# Two members on one node would fail together. Turn this off only for a trial.
oneMemberPerNode: true

# These are passed to the pods as they are.
serviceAccountName: ""
priorityClassName: ""
nodeSelector: {}
tolerations: []
podAnnotations: {}
env: []
