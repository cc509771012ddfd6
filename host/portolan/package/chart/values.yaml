image:
  # Required: the repository to which you have pushed the image.
  repository: ""
  # Default: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with credentials for the registry.
  pullSecrets: []

# The number of members. Before you lower it, remove the members with `portolan member delete`.
replicas: 3

# Whether the first pod founds a group when all pods confirm that they have no data. Turn it off to restore a backup,
# and when the group has members outside of this release.
found: true

# Whether a rollout waits while a pod is down, so that it cannot take the quorum away. It needs Kubernetes 1.30, and the
# right to create a ValidatingAdmissionPolicy, which belongs to no namespace.
rolloutGuard: true

# The members' configuration file, in TOML. `portolan config show --default` describes every option. The other values
# of this chart override it. A change restarts the members, one after another.
config: |
  [log]
  format = "json"

# The address on which the pods listen. Pods with IPv6 need "[::]".
listenAddress: 0.0.0.0

# Further host names under which clients reach the API, such as that of a load balancer.
hosts: []

# The volume of each member. Kubernetes does not let an upgrade change it.
storage:
  size: 10Gi
  # Default: the cluster's default class.
  className: ""

# Each member writes its own backups.
backup:
  enabled: true
  everyHours: 24
  keep: 7
  # A second volume for each member. If false, backups share the volume of the data, and are lost with it.
  # Kubernetes does not let an upgrade add, remove or change this volume.
  ownVolume: true
  size: 10Gi
  className: ""

# The certificate that clients see. Among themselves, members use the group's own authority.
tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. The certificate needs the names
  # NAME.NAMESPACE.svc and *.NAME-members.NAMESPACE.svc. Default: the chart makes an authority for ten years, and
  # issues a certificate for 825 days at each installation and upgrade.
  existingSecret: ""

adminToken:
  # A Secret whose key admin-token has at least 32 characters. Default: the chart makes one.
  existingSecret: ""

# The Service of the API and the console.
service:
  type: ClusterIP
  annotations: {}

# The embedded DNS server, on port 53 of the Service NAME-dns.
dns:
  enabled: true
  # The networks of each line, one "LINE NETWORK" in each row.
  lines: ""
  # With LoadBalancer or NodePort, the Service keeps the clients' addresses, which lines need.
  service:
    type: ClusterIP
    annotations: {}
    # For clouds that refuse UDP and TCP in one LoadBalancer: TCP gets the Service NAME-dns-tcp. Both need the same
    # address, so set your cloud's annotation for sharing one.
    separateTcp: false

# The port for clients of Redis Sentinel, 26379 of the Service NAME-sentinel.
sentinel:
  enabled: false

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  # Required: a Secret whose key `token` has a token with the role `metrics`.
  tokenSecret: ""
  interval: 15s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# A limit on memory must leave room for limits.max_live_bytes, and for the compiler of plugins.
resources:
  requests: {cpu: 250m, memory: 512Mi}

podAnnotations: {}
nodeSelector: {}
tolerations: []
# Default: members prefer different nodes, so that a cluster of one node works, too.
affinity: {}
# For files that `config` names.
extraVolumes: []
extraVolumeMounts: []
