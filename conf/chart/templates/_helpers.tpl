{{/* The config without its members. Pods restart if this part changes. New members need no restart of the others. */}}
{{- define "mailraft.settings" -}}
{{- $config := dict "data_dir" "/var/lib/mailraft" "requirepass" (dict "file" "password") }}
{{- $_ := set $config "cluster" (dict "secret" (dict "file" "secret")) }}
{{- $_ = set $config "listen" (dict "peer" "0.0.0.0:7101" "client" "0.0.0.0:6379" "operator" "0.0.0.0:6380"
                                    "admin" "0.0.0.0:8101") }}
{{- if .Values.tls.secretName }}
{{- $_ = set $config "tls" (dict "cert_file" "tls.crt" "key_file" "tls.key" "ca_file" "ca.crt") }}
{{- end }}
{{- merge $config (deepCopy .Values.settings) (dict "cluster" (dict "name" .Release.Name)) | toJson }}
{{- end }}

{{/* The parts of a pod's spec that nodes and jobs share. The list of volumes comes last, so the caller can go on. */}}
{{- define "mailraft.pod" -}}
automountServiceAccountToken: false
securityContext: {runAsNonRoot: true, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
volumes:
  - name: config
    projected:
      sources:
        - configMap: {name: {{ .Release.Name }}}
        - secret: {name: {{ .Values.secretName | default .Release.Name | quote }}}
        {{- with .Values.tls.secretName }}
        - secret: {name: {{ quote . }}}
        {{- end }}
{{- end }}

{{/* The parts of a container that nodes and jobs share. The list of mounts comes last. */}}
{{- define "mailraft.container" -}}
image: {{ quote .Values.image }}
resources: {{ toJson .Values.resources }}
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
volumeMounts:
  - {name: config, mountPath: /etc/mailraft}
{{- end }}

{{/* The spec of the claim for a node's data. */}}
{{- define "mailraft.claim" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ .Values.storage.size }}}}
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* The template of a node's pod. */}}
{{- define "mailraft.node" -}}
metadata:
  labels: {app: {{ .Release.Name }}}
  annotations: {checksum/settings: {{ include "mailraft.settings" . | sha256sum | trunc 16 | quote }}}
spec:
  {{- include "mailraft.pod" . | nindent 2 }}
  topologySpreadConstraints:
    {{- range .Values.spreadOver }}
    - topologyKey: {{ . }}
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
      labelSelector: {matchLabels: {app: {{ $.Release.Name }}}}
    {{- end }}
  containers:
    - name: mailraft
      args: [--id, $(ID), $(OPTION)]
      env:
        - name: ID
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        - name: OPTION
          valueFrom: {configMapKeyRef: {name: {{ .Release.Name }}, key: option}}
      livenessProbe: {httpGet: {path: /livez, port: 8101}, timeoutSeconds: 5}
      # A rolling update goes on when this pod's vote counts, and it has caught up.
      readinessProbe: {httpGet: {path: /healthz, port: 8101}, periodSeconds: 2}
      {{- include "mailraft.container" . | nindent 6 }}
        - {name: data, mountPath: /var/lib/mailraft}
{{- end }}

{{/* Prints "yes" if a node's pod is ready now. The argument is a list of the top context and the node's id. */}}
{{- define "mailraft.isReady" -}}
{{- $release := (first .).Release }}
{{- $pod := lookup "v1" "Pod" $release.Namespace (printf "%s-%d" $release.Name (last .)) }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") }}yes{{ end }}
{{- end }}
{{- end }}
