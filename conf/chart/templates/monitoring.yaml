{{- if .Values.monitoring.enabled }}
{{- $name := include "mailraft.fullname" . }}
{{- $job := printf "mailraft/%s/%s" .Release.Namespace $name }}
{{- $metadata := include "mailraft.metadata" (dict "top" . "labels" .Values.monitoring.labels) }}

{{- /* Each rule is limited to this release. No node exporter sees the backups, so kube-state-metrics reports them. */}}
{{- $backups := printf "kube_cronjob_status_last_successful_time{namespace=%q,cronjob=\"%s-backup\"}"
    .Release.Namespace $name }}
{{- $rules := list }}
{{- range (first (.Files.Get "alerts.yml" | fromYaml).groups).rules }}
{{- if eq .alert "MailraftClusterDown" }}
{{- /* Here the job is known, so the rule also fires if no pod has ever started, and for as long as none does. */}}
{{- $leaders := printf "mailraft_has_leader{job=%q}" $job }}
{{- $rules = append $rules (set . "expr" (printf "absent(%s) or max by (job) (%s) == 0" $leaders $leaders)) }}
{{- else if ne .alert "MailraftBackupOld" }}
{{- $rules = append $rules (set . "expr" (printf "(%s) and on (job) up{job=%q}" (trim .expr) $job)) }}
{{- else if $.Values.backup.claimName }}
{{- $rules = append $rules (set . "expr" (replace "mailraft_backup_timestamp_seconds" $backups .expr)) }}
{{- end }}
{{- end -}}

apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ $metadata }}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  endpoints:
    - port: admin # on the headless Service, which also lists unready pods. It accepts plain HTTP even with TLS.
      path: /metrics
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ $metadata }}
spec:
  groups:
    - name: mailraft
      rules:
        {{- toYaml $rules | nindent 8 }}
{{- end }}
