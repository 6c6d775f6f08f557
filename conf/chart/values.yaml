# conf/manual/kubernetes.md explains these values.

# The objects are named after the release. A dependency with the value `enabled` adds its own name, or its alias.
nameOverride: "" # names them RELEASE-THIS
fullnameOverride: "" # names them THIS

image: mailraft # your build of conf/Dockerfile
imagePullPolicy: ""
imagePullSecrets: []
replicas: 3 # 1, 3, 5 or 7
resources: {requests: {cpu: 500m}, limits: {memory: 1Gi}} # max_memory_bytes follows this limit
storage: {size: 2Gi, className: ""} # for each pod. Kubernetes refuses a later change here: enlarge the claims instead.

# Any setting of conf/manual/settings.md, except for the addresses, the members, data_dir, and the credentials.
settings:
  history_ms: 86400000
  refuse_without_leader: true
  # election_timeout_ms is {min: 600, max: 1200}, unless you set it, heartbeat_ms or `reads: lease` here.
  # cache_databases: "1=128mb" # makes database 1 a cache of that size: conf/manual/caches.md
queues: false # the settings of `mailraft init --queues`: conf/manual/job-queues.md

secretName: "" # a Secret with the keys "password" and "secret". Default: the name of the objects.
tls:
  secretName: "" # turns TLS on: a Secret with the keys tls.crt, tls.key and ca.crt

service:
  type: ClusterIP # of the address for clients
  annotations: {}
  ipFamilies: [] # [IPv6] in a cluster without IPv4
  ipFamilyPolicy: "" # PreferDualStack or RequireDualStack for both families
sentinel:
  enabled: false # each node is also a Sentinel, at port 26379, and settings.present_as defaults to "replicas"
clusterDomain: "" # such as cluster.local: Sentinel and Cluster clients then get names that work in other namespaces

commonLabels: {} # for all objects and pods
commonAnnotations: {} # for all objects
podLabels: {} # for all pods, also those of jobs
podAnnotations: {}
jobs: {podLabels: {}, podAnnotations: {}} # replace single ones of these for the pods of jobs

spreadOver: [kubernetes.io/hostname] # labels of machines. Add topology.kubernetes.io/zone if you have zones.
priorities: [] # of pod 1, 2, ..., from 0 to 100: the fit pod with the highest leads. See conf/manual/zones.md.
zones: [] # of pod 1, 2, ... This only names the zones, and moves no pod.
zoneLabel: "" # takes each pod's zone from this label of the pod, such as topology.kubernetes.io/zone
nodeSelector: {}
tolerations: []
affinity: {} # of the nodes, and not of jobs
priorityClassName: ""
serviceAccountName: ""

openshift: auto # true leaves the user and the group of the volumes to the platform. auto asks the cluster.
podSecurityContext: {} # replaces single fields of the chart's own, such as fsGroup
containerSecurityContext: {}

monitoring:
  enabled: false # a ServiceMonitor and a PrometheusRule, for the Prometheus operator
  labels: {} # those by which your Prometheus selects them

backup:
  claimName: "" # turns backups on: the PersistentVolumeClaim that gets them
  schedule: "15 3 * * *" # in UTC
  keep: 14
  user: "" # logs in as this user, and not as the default one
  secretName: "" # a Secret with that user's password, in the key "password"
  restore: "" # the name of a backup: the release then only restores it

survivor:
  id: 0 # the only pod whose volume is left: the release then stops all pods, and prints a plan to go on from that one
  confirmed: false # carries the plan out

autoRejoin: true # a pod that starts with an empty volume comes back by itself
rejoinEmpty: false # lets such a pod back in if autoRejoin is off
resizeTo: 0 # confirms a new number of replicas
allowOutage: false # allows a rolling update that would take the majority away
