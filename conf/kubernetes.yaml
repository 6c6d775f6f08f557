# Three nodes for Kubernetes 1.31 or newer. `make kubernetes-yaml` renders this file from chart/, with its defaults.
# manual/kubernetes.md explains both. In your copy, set `image` to your build of the Dockerfile, and then:
#
#   kubectl create secret generic mailraft \
#       --from-literal=password=$(openssl rand -hex 32) --from-literal=secret=$(openssl rand -hex 32)
#   kubectl apply -f kubernetes.yaml
#
# Clients connect to mailraft:6379. Sentinel clients in another namespace need full host names in "client".
# A pod without a leader refuses that port. To ask it all the same, use its port 6380.
#
# Begin a rolling update only while all pods are ready: Kubernetes stops the last pod first, whatever the others do.
#
# A pod that has lost its volume comes back by itself, as long as the others have a leader.
---
# Source: mailraft/templates/nodes.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mailraft
  labels:
    app: mailraft
    app.kubernetes.io/instance: mailraft
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: mailraft
    app.kubernetes.io/version: 1.5.0
    helm.sh/chart: mailraft-1.5.0
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: mailraft}}
---
# Source: mailraft/templates/config.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: mailraft
  labels:
    app: mailraft
    app.kubernetes.io/instance: mailraft
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: mailraft
    app.kubernetes.io/version: 1.5.0
    helm.sh/chart: mailraft-1.5.0
data:
  # An extra argument for mailraftd, or "--" for none. Unlike a change to `args`, a change here does not restart pods.
  option: "--"
  mailraft.json: |
    {
      "cluster": {
        "members": [
          {
            "admin": "mailraft-1.mailraft-nodes:8101",
            "client": "mailraft-1.mailraft-nodes:6379",
            "id": 1,
            "peer": "mailraft-1.mailraft-nodes:7101"
          },
          {
            "admin": "mailraft-2.mailraft-nodes:8101",
            "client": "mailraft-2.mailraft-nodes:6379",
            "id": 2,
            "peer": "mailraft-2.mailraft-nodes:7101"
          },
          {
            "admin": "mailraft-3.mailraft-nodes:8101",
            "client": "mailraft-3.mailraft-nodes:6379",
            "id": 3,
            "peer": "mailraft-3.mailraft-nodes:7101"
          }
        ],
        "name": "mailraft",
        "secret": {
          "file": "secret"
        }
      },
      "data_dir": "/var/lib/mailraft",
      "election_timeout_ms": {
        "max": 1200,
        "min": 600
      },
      "history_ms": 86400000,
      "listen": {
        "admin": "0.0.0.0:8101",
        "client": "0.0.0.0:6379",
        "operator": "0.0.0.0:6380",
        "peer": "0.0.0.0:7101"
      },
      "refuse_without_leader": true,
      "requirepass": {
        "file": "password"
      }
    }

---
# Source: mailraft/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: mailraft
  labels:
    app: mailraft
    app.kubernetes.io/instance: mailraft
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: mailraft
    app.kubernetes.io/version: 1.5.0
    helm.sh/chart: mailraft-1.5.0
spec:
  type: ClusterIP
  selector: {app: mailraft}
  ports:
    - {name: client, port: 6379, appProtocol: tcp}
---
# Source: mailraft/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: mailraft-nodes
  labels:
    app: mailraft
    app.kubernetes.io/instance: mailraft
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: mailraft
    app.kubernetes.io/version: 1.5.0
    helm.sh/chart: mailraft-1.5.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other before any of them is ready
  selector: {app: mailraft}
  ports: # a mesh carries only the ports that a Service lists
    - {name: peer, port: 7101, appProtocol: tcp}
    - {name: admin, port: 8101}
    - {name: client, port: 6379, appProtocol: tcp}
    - {name: operator, port: 6380, appProtocol: tcp}

---
# Source: mailraft/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mailraft
  labels:
    app: mailraft
    app.kubernetes.io/instance: mailraft
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: mailraft
    app.kubernetes.io/version: 1.5.0
    helm.sh/chart: mailraft-1.5.0
  annotations:
    checksum/pod: c464ced641e14b8d
spec:
  replicas: 3 # to change this, also update the config, and add or remove members
  ordinals: {start: 1}
  podManagementPolicy: Parallel # the first pod cannot become ready alone
  serviceName: mailraft-nodes
  selector: {matchLabels: {app: mailraft}}
  template:
    metadata:
      labels: {"app":"mailraft","app.kubernetes.io/instance":"mailraft","app.kubernetes.io/name":"mailraft"}
      annotations: {"checksum/settings":"965b3d93fd4211bb"}
    spec:
      automountServiceAccountToken: false
      securityContext: {"fsGroup":999,"runAsNonRoot":true,"seccompProfile":{"type":"RuntimeDefault"}}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: mailraft}
              - secret: {name: "mailraft"}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: mailraft}}
      containers:
        - name: mailraft
          args: [--id, $(ID), $(OPTION)]
          env:
            - name: ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: OPTION
              valueFrom: {configMapKeyRef: {name: mailraft, key: option}}
            - {name: MAILRAFT_AUTO_REJOIN, value: "yes"}
          livenessProbe: {httpGet: {path: /livez, port: 8101}, timeoutSeconds: 5}
          # A rolling update goes on when this pod's vote counts, and it has caught up.
          readinessProbe: {httpGet: {path: /healthz, port: 8101}, periodSeconds: 2}
          image: "mailraft"
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"500m"}}
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          volumeMounts:
            - {name: config, mountPath: /etc/mailraft}
            - {name: data, mountPath: /var/lib/mailraft}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 2Gi}}
