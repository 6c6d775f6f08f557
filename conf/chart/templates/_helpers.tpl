{{/* `helm upgrade --reuse-values` keeps the defaults of the earlier chart. So each value that version 0.2 lacks may be
missing, and has its default in the templates, too. */}}

{{/* The config without its members. Pods restart if this part changes. New members need no restart of the others. */}}
{{- define "mailraft.settings" -}}
{{- $config := dict "data_dir" "/var/lib/mailraft" "requirepass" (dict "file" "password") }}
{{- $_ := set $config "cluster" (dict "secret" (dict "file" "secret")) }}
{{- $hasIPv6 := or (has "IPv6" (.Values.service.ipFamilies | default list))
                   (hasSuffix "DualStack" (.Values.service.ipFamilyPolicy | default "")) }}
{{- $any := ternary "[::]" "0.0.0.0" $hasIPv6 }}
{{- $_ = set $config "listen" (dict "peer" (print $any ":7101") "client" (print $any ":6379")
                                    "operator" (print $any ":6380") "admin" (print $any ":8101")) }}
{{- if (.Values.sentinel).enabled }}
{{- $_ = set $config.listen "sentinel" (print $any ":26379") }}
{{- $_ = set $config "present_as" (.Values.settings.present_as | default "replicas") }}
{{- end }}
{{- $forQueues := dict "redeliver_pops" "@default queue:* rq:queue:* celery celery??[369]" "disconnect_without_leader" true }}
{{- range $key, $value := $forQueues }}
{{- if and $.Values.queues (not (hasKey ($.Values.settings | default dict) $key)) }}
{{- $_ = set $config $key $value }}
{{- end }}
{{- end }}
{{- /* A CPU quota can hold a pod up for longer than the default timeouts. The heartbeat stays at its default, because
       pods with the old timeouts would otherwise start elections during an upgrade. */}}
{{- $given := .Values.settings | default dict }}
{{- if not (or (hasKey $given "election_timeout_ms") (hasKey $given "heartbeat_ms")
               (eq (toString $given.reads) "lease")) }}
{{- $_ = set $config "election_timeout_ms" (dict "min" 600 "max" 1200) }}
{{- end }}
{{- if .Values.tls.secretName }}
{{- $_ = set $config "tls" (dict "cert_file" "tls.crt" "key_file" "tls.key" "ca_file" "ca.crt") }}
{{- end }}
{{- merge $config (deepCopy .Values.settings) (dict "cluster" (dict "name" (include "mailraft.fullname" .))) | toJson }}
{{- end }}

{{/* Prints a dictionary as JSON, with a second one's fields in place of its own. The argument is a list of both. */}}
{{- define "mailraft.overridden" -}}
{{- $result := deepCopy (first . | default dict) }}
{{- range $key, $value := last . }}
{{- $_ := set $result $key $value }}
{{- end }}
{{- toJson $result }}
{{- end }}

{{/* The parts of a pod's spec that nodes and jobs share. The list of volumes comes last, so the caller can go on. */}}
{{- define "mailraft.pod" -}}
{{- $name := include "mailraft.fullname" . }}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $isOpenShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- if not (ternary .Values.openshift $isOpenShift (kindIs "bool" .Values.openshift)) }}
{{- $_ := set $context "fsGroup" 999 }}
{{- end }}
{{- $secrets := .Values.imagePullSecrets | default list }}
{{- $shared := (.Values.global).imagePullSecrets }}
{{- range ternary $shared list (kindIs "slice" $shared) }}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) | uniq }}
{{- end }}
{{- $fields := pick .Values "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" -}}
automountServiceAccountToken: false
securityContext: {{ include "mailraft.overridden" (list $context .Values.podSecurityContext) }}
{{- range $key, $value := set $fields "imagePullSecrets" $secrets }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
volumes:
  - name: config
    projected:
      sources:
        - configMap: {name: {{ $name }}}
        - secret: {name: {{ .Values.secretName | default $name | quote }}}
        {{- with .Values.tls.secretName }}
        - secret: {name: {{ quote . }}}
        {{- end }}
{{- end }}

{{/* The parts of a container that nodes and jobs share. The list of mounts comes last. */}}
{{- define "mailraft.container" -}}
{{- $image := .Values.image }}
{{- with (include "mailraft.global" . | fromJson).imageRegistry }}
{{- $image = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $image "") }}
{{- end }}
{{- $context := dict "readOnlyRootFilesystem" true "allowPrivilegeEscalation" false
                     "capabilities" (dict "drop" (list "ALL")) -}}
image: {{ quote $image }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
resources: {{ toJson .Values.resources }}
securityContext: {{ include "mailraft.overridden" (list $context .Values.containerSecurityContext) }}
volumeMounts:
  - {name: config, mountPath: /etc/mailraft}
{{- end }}

{{/* The spec of the claim for a node's data. */}}
{{- define "mailraft.claim" -}}
{{- $global := include "mailraft.global" . | fromJson -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ .Values.storage.size }}}}
{{- with coalesce .Values.storage.className $global.storageClass $global.defaultStorageClass }}
storageClassName: {{ ternary "" . (eq . "-") | quote }} {{- /* Other charts write "-" for no class. */}}
{{- end }}
{{- end }}

{{/* The template of a node's pod. */}}
{{- define "mailraft.node" -}}
{{- $name := include "mailraft.fullname" . }}
{{- $labels := include "mailraft.labels" . | fromJson }}
{{- $annotations := dict "checksum/settings" (include "mailraft.settings" . | sha256sum | trunc 16) }}
{{- if or .Values.priorities .Values.zones }}
{{- $_ := set $annotations "checksum/placement" (pick .Values "priorities" "zones" | toJson | sha256sum | trunc 16) }}
{{- end -}}
metadata:
  labels: {{ include "mailraft.overridden" (list $labels .Values.podLabels) }}
  annotations: {{ include "mailraft.overridden" (list .Values.podAnnotations $annotations) }}
spec:
  {{- include "mailraft.pod" . | nindent 2 }}
  {{- with .Values.affinity }}
  affinity: {{ toJson . }}
  {{- end }}
  topologySpreadConstraints:
    {{- range .Values.spreadOver }}
    - topologyKey: {{ . }}
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
      labelSelector: {matchLabels: {app: {{ $name }}}}
    {{- end }}
  containers:
    - name: mailraft
      args: [--id, $(ID), {{ if .Values.zoneLabel }}--zone=$(ZONE), {{ end }}$(OPTION)]
      env:
        {{- with .Values.zoneLabel }}
        - name: ZONE
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ . }}']"}}
        {{- end }}
        - name: ID
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        - name: OPTION
          valueFrom: {configMapKeyRef: {name: {{ $name }}, key: option}}
        {{- /* --reuse-values leaves autoRejoin unset. An older image ignores a variable, but would refuse a flag. */}}
        {{- $bornByMajority := eq (dig "cluster" "birth" "" (.Values.settings | default dict)) "majority" }}
        {{- if and (ne (toString .Values.autoRejoin) "false") (not $bornByMajority) }}
        - {name: MAILRAFT_AUTO_REJOIN, value: "yes"}
        {{- end }}
      livenessProbe: {httpGet: {path: /livez, port: 8101}, timeoutSeconds: 5}
      # A rolling update goes on when this pod's vote counts, and it has caught up.
      readinessProbe: {httpGet: {path: /healthz, port: 8101}, periodSeconds: 2}
      {{- include "mailraft.container" . | nindent 6 }}
        - {name: data, mountPath: /var/lib/mailraft}
{{- end }}

{{/* The metadata of a job's pod. The argument is a list of the top context and the job's name. No Service may select
the pod, so its label "app" differs from that of the nodes. */}}
{{- define "mailraft.jobMetadata" -}}
{{- $values := (first .).Values }}
{{- $jobs := $values.jobs | default dict }}
{{- $labels := merge (dict "app" (last .)) ($jobs.podLabels | default dict) ($values.podLabels | default dict)
                     (include "mailraft.labels" (first .) | fromJson) -}}
metadata:
  labels: {{ toJson $labels }}
  annotations: {{ include "mailraft.overridden" (list $values.podAnnotations $jobs.podAnnotations) }}
{{- end }}

{{/* Prints "yes" if a node's pod is ready now. The argument is a list of the top context and the node's id. */}}
{{- define "mailraft.isReady" -}}
{{- $top := first . }}
{{- $pod := lookup "v1" "Pod" $top.Release.Namespace (printf "%s-%d" (include "mailraft.fullname" $top) (last .)) }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") }}yes{{ end }}
{{- end }}
{{- end }}
