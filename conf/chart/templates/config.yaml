{{- $name := include "mailraft.fullname" . }}
{{- $domain := "" }}
{{- with .Values.clusterDomain }}{{ $domain = printf ".%s.svc.%s" $.Release.Namespace . }}{{ end }}
{{- $members := list }}
{{- range $id := untilStep 1 (int (add1 .Values.replicas)) 1 }}
{{- $host := printf "%s-%d.%s-nodes" $name $id $name }}
{{- $members = append $members (dict "id" $id "peer" (print $host ":7101") "client" (print $host $domain ":6379")
                                     "admin" (print $host ":8101")) }}
{{- if ($.Values.sentinel).enabled }}
{{- $_ := set (last $members) "sentinel" (print $host $domain ":26379") }}
{{- end }}
{{- if le $id (len ($.Values.priorities | default list)) }}
{{- $_ := set (last $members) "priority" (index $.Values.priorities (sub $id 1) | int) }}
{{- end }}
{{- if le $id (len ($.Values.zones | default list)) }}
{{- $_ := set (last $members) "zone" (index $.Values.zones (sub $id 1) | toString) }}
{{- end }}
{{- end }}
{{- $config := include "mailraft.settings" . | fromJson }}
{{- $_ := set $config.cluster "members" $members -}}
apiVersion: v1
kind: ConfigMap
{{ include "mailraft.metadata" (dict "top" .) }}
data:
  # An extra argument for mailraftd, or "--" for none. Unlike a change to `args`, a change here does not restart pods.
  option: {{ ternary "--rejoin-empty" "--" (eq .Values.rejoinEmpty true) | quote }}
  mailraft.json: |
    {{- toPrettyJson $config | nindent 4 }}
