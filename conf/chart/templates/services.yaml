{{- $name := .Release.Name -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {app: {{ $name }}}
  ports: [{name: client, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-nodes, labels: {app: {{ $name }}}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other before any of them is ready
  selector: {app: {{ $name }}}
  ports: [{name: peer, port: 7101}, {name: admin, port: 8101}]
