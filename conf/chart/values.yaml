# See conf/manual/kubernetes.md for a guide to these values.

# Objects are named after the release. If this chart is a dependency and you set `enabled`, the chart's name or alias
# is appended.
nameOverride: "" # if set, objects are named <release>-<nameOverride>
fullnameOverride: "" # if set, objects get exactly this name

image: mailraft # the image that you built from conf/Dockerfile
imagePullPolicy: ""
imagePullSecrets: []
replicas: 3 # 1, 3, 5 or 7
resources: {requests: {cpu: 500m}, limits: {memory: 1Gi}} # the default max_memory_bytes is derived from this limit
# The volume of each pod. Kubernetes rejects later changes to this value, so to grow a volume, edit its claim.
storage: {size: 2Gi, className: ""}

# Any setting from conf/manual/settings.md, except addresses, members, data_dir and credentials.
settings:
  history_ms: 86400000
  refuse_without_leader: true
  # election_timeout_ms defaults to {min: 600, max: 1200}, unless you set heartbeat_ms or `reads: lease` here.
  # cache_databases: "1=128mb" # makes database 1 a cache of 128 MiB; see conf/manual/caches.md
queues: false # use the job queue settings of `mailraft init --queues`; see conf/manual/job-queues.md

# An existing Secret with the keys "password" (for clients) and "secret" (for the nodes to authenticate each other).
# Defaults to the name of the objects.
secretName: ""
tls:
  secretName: "" # enables TLS: a Secret with the keys tls.crt, tls.key and ca.crt

service:
  type: ClusterIP # the type of the Service that clients connect to
  annotations: {}
  # ClientIP sends all connections of a pod to one node, as CLIENT TRACKING with REDIRECT needs. It slows failover,
  # because a pod returns to a failed node until Kubernetes has taken that node out of the Service.
  sessionAffinity: None
  ipFamilies: [] # use [IPv6] in a Kubernetes cluster without IPv4
  ipFamilyPolicy: "" # PreferDualStack or RequireDualStack to use both IPv4 and IPv6
sentinel:
  enabled: false # makes each node a Sentinel too, on port 26379; settings.present_as then defaults to "replicas"
# Set this, for example to cluster.local, if Sentinel or Redis Cluster clients run in other namespaces. The nodes then
# announce fully qualified host names.
clusterDomain: ""

commonLabels: {} # added to all objects and pods
commonAnnotations: {} # added to all objects
podLabels: {} # added to all pods, including those of jobs
podAnnotations: {}
jobs: {podLabels: {}, podAnnotations: {}} # overrides individual podLabels and podAnnotations for the pods of jobs

# The Kubernetes node labels to spread the pods over. Add topology.kubernetes.io/zone if you have availability zones.
spreadOver: [kubernetes.io/hostname]
# The leader priority of pod 1, 2, and so on, from 0 to 100. The healthy pod with the highest priority becomes the
# leader; see conf/manual/zones.md.
priorities: []
zones: [] # the zone name of pod 1, 2, and so on. This tells mailraft where the pods are, and does not schedule them.
zoneLabel: "" # read each pod's zone from this pod label, such as topology.kubernetes.io/zone
nodeSelector: {}
tolerations: []
affinity: {} # applies to the mailraft pods, but not to jobs
priorityClassName: ""
serviceAccountName: ""

openshift: auto # true lets OpenShift assign the user and the volumes' group; auto detects OpenShift
podSecurityContext: {} # overrides individual fields of the chart's default, such as fsGroup
containerSecurityContext: {}

monitoring:
  enabled: false # creates a ServiceMonitor and a PrometheusRule for the Prometheus operator
  labels: {} # the labels by which your Prometheus selects those two objects

backup:
  claimName: "" # enables scheduled backups, which are written to this PersistentVolumeClaim
  schedule: "15 3 * * *" # in UTC
  keep: 14 # the number of backups to keep
  user: "" # log in as this user instead of the default user
  secretName: "" # a Secret with that user's password in the key "password"
  restore: "" # the name of a backup to restore. While this is set, the release runs only the restore job.

# Recovery from a single surviving volume, after a majority of the volumes have been lost.
survivor:
  id: 0 # the number of the pod whose volume survived. Setting this stops all pods and prints a recovery plan.
  confirmed: false # to apply that plan, set this to the cluster_uuid that the plan prints

autoRejoin: true # a pod that starts with an empty volume rejoins the cluster automatically
rejoinEmpty: false # if autoRejoin is false, set this temporarily to let such a pod rejoin
resizeTo: 0 # when you change replicas, set this to the same number to confirm the change
allowOutage: false # allow a rolling update even if it would cause a loss of quorum
