# conf/kubernetes.yaml from before the chart. Its users must be able to apply the present one, so never change this.
apiVersion: v1
kind: ConfigMap
metadata: {name: mailraft}
data:
  option: "--" # one more argument for pods that start; "--" is none
  mailraft.json: |
    {
        "data_dir": "/var/lib/mailraft",
        "history_ms": 86400000,
        "refuse_without_leader": true,
        "requirepass": {"file": "password"},
        "cluster": {
            "name": "mailraft",
            "secret": {"file": "secret"},
            "members": [
                {"id": 1, "peer": "mailraft-1.mailraft-nodes:7101", "client": "mailraft-1.mailraft-nodes:6379",
                 "admin": "mailraft-1.mailraft-nodes:8101"},
                {"id": 2, "peer": "mailraft-2.mailraft-nodes:7101", "client": "mailraft-2.mailraft-nodes:6379",
                 "admin": "mailraft-2.mailraft-nodes:8101"},
                {"id": 3, "peer": "mailraft-3.mailraft-nodes:7101", "client": "mailraft-3.mailraft-nodes:6379",
                 "admin": "mailraft-3.mailraft-nodes:8101"}
            ]
        },
        "listen": {"peer": "0.0.0.0:7101", "client": "0.0.0.0:6379", "operator": "0.0.0.0:6380",
                   "admin": "0.0.0.0:8101"}
    }
---
apiVersion: v1
kind: Service
metadata: {name: mailraft}
spec:
  selector: {app: mailraft}
  ports: [{name: client, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: mailraft-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other before any of them is ready
  selector: {app: mailraft}
  ports: [{name: peer, port: 7101}, {name: admin, port: 8101}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: mailraft}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: mailraft}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mailraft}
spec:
  replicas: 3 # another number also needs another config, and RAFT ADD or RAFT REMOVE
  ordinals: {start: 1}
  podManagementPolicy: Parallel # the first pod cannot become ready alone
  serviceName: mailraft-nodes
  selector: {matchLabels: {app: mailraft}}
  template:
    metadata: {labels: {app: mailraft}}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: mailraft}}
      containers:
        - name: mailraft
          image: mailraft
          args: [--id, $(ID), $(OPTION)]
          env:
            - name: ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: OPTION
              valueFrom: {configMapKeyRef: {name: mailraft, key: option}}
          livenessProbe: {httpGet: {path: /livez, port: 8101}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /healthz, port: 8101}, periodSeconds: 2}
          resources: {requests: {cpu: 500m}, limits: {memory: 1Gi}} # max_memory_bytes follows this limit
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: config, mountPath: /etc/mailraft}
            - {name: data, mountPath: /var/lib/mailraft}
      volumes:
        - name: config
          projected: {sources: [{configMap: {name: mailraft}}, {secret: {name: mailraft}}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}
