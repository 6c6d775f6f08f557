{{- $name := .Release.Name }}
{{- if and .Values.backup.claimName (not .Values.backup.restore) -}}
apiVersion: batch/v1
kind: CronJob
metadata: {name: {{ $name }}-backup, labels: {app: {{ $name }}}}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 21600 # a job that cannot start must not hold up all later ones
      template:
        metadata: {labels: {app: {{ $name }}-backup}} # no Service may select this pod
        spec:
          restartPolicy: Never
          {{- include "mailraft.pod" . | nindent 10 }}
            - {name: backup, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claimName }}}}
          containers:
            - name: backup
              {{- include "mailraft.container" . | nindent 14 }}
                - {name: backup, mountPath: /backup}
              command:
                - sh
                - -ec
                - |
                  cd /backup
                  rm -rf unverified
                  mkdir unverified
                  for id in {{ seq (int .Values.replicas) }}; do
                      mailraftd --id $id --backup unverified /etc/mailraft/mailraft.json && break
                      [ $id != {{ .Values.replicas }} ]
                  done
                  mailraftd --verify unverified/*.snap
                  mv unverified/*.snap .
                  sync .
                  rm -r unverified
                  ls -r ????-??-??T*.snap | tail -n +{{ add1 .Values.backup.keep }} | xargs -r rm
                  ls *.snap
{{- end }}
