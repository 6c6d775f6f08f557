{{- $name := include "mailraft.fullname" . }}
{{- define "mailraft.families" }}
{{- range $key, $value := pick .Values.service "ipFamilies" "ipFamilyPolicy" }}
{{- if $value }}
  {{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
{{- define "mailraft.sentinelPort" }}
{{- if (.Values.sentinel).enabled }}
    - {name: sentinel, port: 26379, appProtocol: tcp}
{{- end }}
{{- end -}}

apiVersion: v1
kind: Service
{{ include "mailraft.metadata" (dict "top" . "annotations" .Values.service.annotations) }}
spec:
  type: {{ .Values.service.type }}
  {{- if eq (.Values.service.sessionAffinity | default "None") "ClientIP" }}
  sessionAffinity: ClientIP
  {{- end }}
  {{- include "mailraft.families" . }}
  selector: {app: {{ $name }}}
  ports:
    - {name: client, port: 6379, appProtocol: tcp}
    {{- include "mailraft.sentinelPort" . }}
---
apiVersion: v1
kind: Service
{{ include "mailraft.metadata" (dict "top" . "name" (print $name "-nodes")) }}
spec:
  clusterIP: None
  {{- include "mailraft.families" . }}
  publishNotReadyAddresses: true # the nodes must find each other before any of them is ready
  selector: {app: {{ $name }}}
  ports: # a mesh carries only the ports that a Service lists
    - {name: peer, port: 7101, appProtocol: tcp}
    - {name: admin, port: 8101}
    - {name: client, port: 6379, appProtocol: tcp}
    - {name: operator, port: 6380, appProtocol: tcp}
    {{- include "mailraft.sentinelPort" . }}
