{{- /* In place of its pods, a release may run one job on the volume of one node, to found a new cluster there. */}}
{{- $name := include "mailraft.fullname" . }}
{{- $restore := .Values.backup.restore }}
{{- $id := (.Values.survivor).id | default 1 | int }}
{{- $task := "" }}
{{- $options := list }}
{{- if $restore }}
{{- $task = "restore" }}
{{- $options = list "--restore" (print "/backup/" $restore) }}
{{- else if (.Values.survivor).confirmed }}
{{- $task = "survivor" }}
{{- $options = list "--force-new-cluster" (print "--yes=" .Values.survivor.confirmed) }}
{{- else if (.Values.survivor).id }}
{{- $task = print "plan-" $id }}
{{- $options = list "--force-new-cluster" }}
{{- end }}

{{- if $restore }}
# The StatefulSet later finds this claim by its name, and gives it to the first pod.
apiVersion: v1
kind: PersistentVolumeClaim
{{ include "mailraft.metadata"
    (dict "top" . "name" (printf "data-%s-1" $name) "annotations" (dict "helm.sh/resource-policy" "keep")) }}
spec:
  {{- include "mailraft.claim" . | nindent 2 }}
---
{{- end }}

{{- if $task }}
apiVersion: batch/v1
kind: Job
{{ include "mailraft.metadata" (dict "top" . "name" (print $name "-" $task)) }}
spec:
  backoffLimit: 3 # the folder of a survivor is locked until its pod has stopped
  template:
    {{- include "mailraft.jobMetadata" (list . (print $name "-" $task)) | nindent 4 }}
    spec:
      restartPolicy: Never
      {{- include "mailraft.pod" . | nindent 6 }}
        {{- if $restore }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claimName }}}}
        {{- end }}
        - {name: data, persistentVolumeClaim: {claimName: data-{{ $name }}-{{ $id }}}}
      containers:
        - name: {{ $task }}
          args: {{ concat (list "--id" (toString $id)) $options | toJson }}
          {{- include "mailraft.container" . | nindent 10 }}
            {{- if $restore }}
            - {name: backup, mountPath: /backup, readOnly: true}
            {{- end }}
            - {name: data, mountPath: /var/lib/mailraft}
{{- end }}
