{{- $name := .Release.Name }}
{{- if .Values.backup.restore -}}
# The StatefulSet later finds this claim by its name, and gives it to the first pod.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-1
  labels: {app: {{ $name }}}
  annotations: {helm.sh/resource-policy: keep}
spec:
  {{- include "mailraft.claim" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: {{ $name }}-restore, labels: {app: {{ $name }}}}
spec:
  backoffLimit: 3
  template:
    spec:
      restartPolicy: Never
      {{- include "mailraft.pod" . | nindent 6 }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claimName }}}}
        - {name: data, persistentVolumeClaim: {claimName: data-{{ $name }}-1}}
      containers:
        - name: restore
          args: [--id, "1", --restore, /backup/{{ .Values.backup.restore }}]
          {{- include "mailraft.container" . | nindent 10 }}
            - {name: backup, mountPath: /backup, readOnly: true}
            - {name: data, mountPath: /var/lib/mailraft}
{{- end }}
