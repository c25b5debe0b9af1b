# docs/operate/kubernetes.md has the commands.

# The NAME of all objects and claims. Never change it for existing members.
# Empty: RELEASE-nameOverride, or else the release. A dependency is RELEASE-replog if the name of
# the release contains that of the parent chart.
fullnameOverride: ""
nameOverride: ""

# The number of pods. A change restarts none, and neither adds nor removes a member of the cluster:
# run `replog member add` after you raise it, and `replog member remove` before you lower it.
members: 3

image:
  # global.imageRegistry replaces its registry.
  repository: localhost/replog
  # Empty: the version of the chart.
  tag: latest
  pullPolicy: IfNotPresent
  # Secrets, as SECRET or {name: SECRET}. Those of global.imagePullSecrets are added.
  pullSecrets: []

# The volume of each member. A later change needs the steps in docs/operate/kubernetes.md.
storage:
  size: 20Gi
  # A second volume of this size takes the store, and the first keeps the WAL. Only for a new
  # StatefulSet.
  # storeSize: 100Gi
  # Empty: the inherited class, or else the default one.
  className: ""
  # Permits global.storageClass or global.defaultStorageClass for a new StatefulSet.
  inheritClass: true

tls:
  # The secret with ca.crt, tls.crt and tls.key. Empty: NAME-tls.
  secret: ""

# The sections of deploy/access.conf.example, with CALLER: RULE. Changes need no restart.
access:
  certificates: {}
  tokens: {}
  logs: {}

# Users with a password. After each installation or upgrade, a Job sets their passwords and adds
# their ACLs. It deletes those that were removed here, but none that were only made by hand.
#   billing:
#     secret: billing-login
#     # The entry of that secret with the password.
#     key: password
#     # Options of `replog acl add`, without quotes.
#     acls: [--producer --topic orders, --consumer --topic pay* --group billing]
users: {}

# Options of `replog quota set`, without quotes. The same Job sets these quotas, and deletes those
# that were removed here.
#   - --user billing --produce 10M --consume 50M
#   - --default-user --produce 1M
quotas: []

kafka:
  # Opens port 9092 for clients within Kubernetes.
  enabled: false
  outside:
    # HOST:PORT at which other clients reach a member, with {member} for its number, such as
    # kafka-{member}.example.com:9094. Each member gets the Service NAME-N-outside with that
    # port. The certificate must name the hosts. Empty: no such listener.
    address: ""
    # LoadBalancer, NodePort, or ClusterIP for a proxy of your own.
    type: LoadBalancer
    # Of each Service, also with {member}.
    annotations: {}
    # The networks that a load balancer admits. Empty: all. Its node ports need a firewall.
    sourceRanges: []

# For a cluster with standbys, which has a release in each of two Kubernetes clusters. A switch or a
# promotion changes which of them votes, and none of these values.
region:
  # The number of the first pod and member. Never change it. Above 1, the pods join a cluster.
  firstMember: 1
  # HOST:PORT at which all members and clients reach a member, with {member} for its number. Each
  # member gets the Service NAME-N-region with that port. The certificate must name the hosts.
  address: ""
  # The members of the other release, each as N=HOST:PORT.
  join: []
  # As in kafka.outside. The ranges must admit the pods of both releases.
  type: LoadBalancer
  annotations: {}
  sourceRanges: []
  # Runs the Job for users and quotas. Only one release may, because each would delete those of the
  # other. Default: true if firstMember is 1.
  # setsUsers: true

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
  # The label "cluster" of the metrics. Empty: NAMESPACE/NAME.
  cluster: ""

# Further settings from `replogd --help`, such as log_format: json. A change restarts the members.
# Write sizes like 1.5G, and durations like 1h30m. A member checks their range when it starts.
# For new topics: topic_defaults: "num.partitions=6, retention.ms=30d"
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

# The zones of the members 1, 2 and so on, for Kafka's consumers. They do not place the pods.
# A change restarts the members.
racks: []
# Takes the zone from each pod's node instead. Before Kubernetes 1.35, the pods then have none.
rackFromNode: false

# Entries for the security contexts of the pod and of its container. They replace those of the
# chart, and null removes one.
podSecurityContext:
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
securityContext: {}
# Omits runAsUser, runAsGroup and fsGroup, so that OpenShift assigns them.
openShift: false

# These are passed to the pods as they are.
serviceAccountName: ""
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
podLabels: {}
podAnnotations: {}
env: []
