# Members of the cluster. Use an odd number. docs/guide/kubernetes.md says how to change it.
replicaCount: 3

# Members that create the cluster at the first start; further ones join it. Do not change this number later.
founders: 3

# Members that serve the whole API at a service of their own, and never vote. They also take the backups.
readReplicas:
  count: 0
  # The defaults are the values of the same names below.
  resources: {}
  nodeSelector: {}
  tolerations: []

image:
  repository: keelson
  # The default is the version of the chart's application.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Replace the names of the objects.
nameOverride: ""
fullnameOverride: ""

# Further settings of all members, by the names of the flags that "keelson server --help" lists. For example:
#   auto-compaction-retention: 1h
#   quota-backend-bytes: 4294967296
config:
  metrics: extensive

# Existing service account of the members, for example one whose cloud identity may write to the bucket in config.backup.
serviceAccountName: ""
# Environment variables of the members, as in a container: AWS_ACCESS_KEY_ID from a secret, or HTTPS_PROXY.
env: []

tls:
  # Encrypt all traffic, and require certificates of members and clients.
  enabled: false
  # Secret with the keys ca.crt, tls.crt and tls.key. The certificate is for servers and clients, and has the names that
  # docs/guide/kubernetes.md lists. Leave it empty to let cert-manager create the secret.
  existingSecret: ""
  # Issuer of cert-manager. It must put its CA into the secret, as an issuer of the type "ca" does.
  issuerRef:
    kind: Issuer
    name: ""

persistence:
  # Directory of the data on the volume. A snapshot is restored into a new one.
  directory: data
  # Volume of each member: twice the quota (quota-backend-bytes, 2 GiB), and 1 GiB for the log.
  size: 5Gi
  # The default is the default class of the Kubernetes cluster.
  storageClass: ""

backup:
  # Save snapshots of the whole cluster to a volume of their own.
  enabled: true
  # One file for each name, replaced at the times of its schedule: the last seven nights. Add a file to keep more, such as
  # "month: 30 1 1 * *"; set a name to null to remove it.
  files:
    sunday: 0 1 * * 0
    monday: 0 1 * * 1
    tuesday: 0 1 * * 2
    wednesday: 0 1 * * 3
    thursday: 0 1 * * 4
    friday: 0 1 * * 5
    saturday: 0 1 * * 6
  size: 10Gi
  storageClass: ""
  # Use this volume claim instead of a new one, for example one on a file server outside the Kubernetes cluster.
  existingClaim: ""
  # Environment variables of etcdctl. Once users are enabled, set ETCDCTL_USER to a user with the role root.
  env: []

restore:
  # Name of a file of the backup, such as "monday". Stops the members and restores the file; docs/guide/kubernetes.md has the steps.
  file: ""

monitoring:
  # These need the operator of Prometheus, which kube-prometheus-stack installs.
  serviceMonitor: false
  rules: false
  # Labels by which the operator selects both.
  labels: {}
  # Config maps with the dashboards for Grafana, and the labels by which Grafana's sidecar finds them.
  dashboards: false
  dashboardLabels:
    grafana_dashboard: "1"

networkPolicy:
  # Let only members reach the peer port, which gives full access to the data.
  enabled: true

resources:
  requests:
    cpu: 200m
    memory: 512Mi

# "required" keeps members on different machines even if one then cannot start; "preferred" tries to.
antiAffinity: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Time for the first answer of a member, in seconds. One that joins first fetches the whole state.
startupTimeout: 3600
