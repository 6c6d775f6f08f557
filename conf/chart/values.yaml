# conf/manual/kubernetes.md explains these values. All objects are named after the release.

image: mailraft # your build of conf/Dockerfile
imagePullSecrets: []
replicas: 3 # 1, 3, 5 or 7
resources: {requests: {cpu: 500m}, limits: {memory: 1Gi}} # max_memory_bytes follows this limit
storage: {size: 2Gi, className: ""} # for each pod. Kubernetes refuses a later change here: enlarge the claims instead.

# Any setting of conf/manual/settings.md, except for the addresses, the members, data_dir, and the credentials.
settings:
  history_ms: 86400000
  refuse_without_leader: true

secretName: "" # a Secret with the keys "password" and "secret". Default: the name of the release.
tls:
  secretName: "" # turns TLS on: a Secret with the keys tls.crt, tls.key and ca.crt

service: {type: ClusterIP, annotations: {}} # the address for clients
clusterDomain: "" # such as cluster.local: Sentinel and Cluster clients then get names that work in other namespaces

spreadOver: [kubernetes.io/hostname] # labels of machines. Add topology.kubernetes.io/zone if you have zones.
nodeSelector: {}
tolerations: []

monitoring:
  enabled: false # a ServiceMonitor and a PrometheusRule, for the Prometheus operator
  labels: {} # those by which your Prometheus selects them

backup:
  claimName: "" # turns backups on: the PersistentVolumeClaim that gets them
  schedule: "15 3 * * *" # in UTC
  keep: 14
  restore: "" # the name of a backup: the release then only restores it

rejoinEmpty: false # lets pods that start with an empty volume back in
resizeTo: 0 # confirms a new number of replicas
allowOutage: false # allows a rolling update that would take the majority away
