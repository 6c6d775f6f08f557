{{- $name := include "mailraft.fullname" . }}
{{- if and .Values.backup.claimName (not .Values.backup.restore) (not (.Values.survivor).id) -}}
apiVersion: batch/v1
kind: CronJob
{{ include "mailraft.metadata" (dict "top" . "name" (print $name "-backup")) }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 21600 # a job that cannot start must not hold up all later ones
      template:
        {{- include "mailraft.jobMetadata" (list . (print $name "-backup")) | nindent 8 }}
        spec:
          restartPolicy: Never
          {{- include "mailraft.pod" . | nindent 10 }}
            - {name: backup, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claimName }}}}
            {{- with .Values.backup.secretName }}
            - {name: login, projected: {sources: [secret: {name: {{ quote . }}}]}}
            {{- end }}
          containers:
            - name: backup
              {{- include "mailraft.container" . | nindent 14 }}
                - {name: backup, mountPath: /backup}
                {{- if .Values.backup.secretName }}
                - {name: login, mountPath: /etc/mailraft-login}
                {{- end }}
              command:
                - sh
                - -ec
                - |
                  cd /backup
                  rm -rf unverified
                  mkdir unverified
                  mailraft backup --config /etc/mailraft/mailraft.json --id 1 "$@" unverified
                  mailraftd --verify unverified/*.snap
                  mv unverified/*.snap .
                  sync .
                  rm -r unverified
                  ls -r ????-??-??T*.snap | tail -n +{{ add1 .Values.backup.keep }} | xargs -r rm
                  ls *.snap
                - backup
              {{- if .Values.backup.user }}
              {{- /* Kubernetes reads $$ as $, and expands $(NAME). */}}
              args: [--user, {{ replace "$" "$$" .Values.backup.user | toJson }},
                     --password-file, /etc/mailraft-login/password]
              {{- end }}
{{- end }}
