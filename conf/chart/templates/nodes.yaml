{{- $name := include "mailraft.fullname" . }}
{{- if not (or .Values.backup.restore (.Values.survivor).id) -}}
{{- $checksum := include "mailraft.node" . | sha256sum | trunc 16 -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "mailraft.metadata" (dict "top" .) }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $name }}}}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "mailraft.metadata" (dict "top" . "annotations" (dict "checksum/pod" $checksum)) }}
spec:
  replicas: {{ .Values.replicas }} # to change this, also update the config, and add or remove members
  ordinals: {start: 1}
  podManagementPolicy: Parallel # the first pod cannot become ready alone
  serviceName: {{ $name }}-nodes
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    {{- include "mailraft.node" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        {{- include "mailraft.claim" . | nindent 8 }}
{{- end }}
