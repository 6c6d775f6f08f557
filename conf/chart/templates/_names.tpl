{{/* The name of the objects. Claims are found by it, so a release that got another name would start without its data.

Version 0.2 named everything after the release, also as a dependency with an alias. So only values that it refused may
give another name. The name never depends on what runs, because `helm template` cannot see that. */}}
{{- define "mailraft.fullname" -}}
{{- $name := include "mailraft.name" . }}
{{- $isDependency := contains "/charts/" .Template.BasePath }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if or .Values.nameOverride (and $isDependency (hasKey .Values "enabled")) }}
{{- ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) }}
{{- else }}
{{- .Release.Name }}
{{- end }}
{{- end }}

{{/* The name of the application. Helm puts an alias into .Chart.Name, and allows capitals and underscores in it. */}}
{{- define "mailraft.name" -}}
{{- .Values.nameOverride | default .Chart.Name | lower | replace "_" "-" }}
{{- end }}

{{/* Prints "yes" if this copy of the chart has made a ConfigMap. The argument is a list of the top context and that.
Those of version 0.2 have only the label "app". */}}
{{- define "mailraft.owns" -}}
{{- $top := first . }}
{{- $labels := dig "metadata" "labels" dict (last .) }}
{{- $release := get $labels "app.kubernetes.io/instance" | default $labels.app | toString }}
{{- $chart := regexReplaceAll "-[0-9]+[.].*" (get $labels "helm.sh/chart") "" | default $top.Chart.Name }}
{{- $isOfMailraft := dig "data" "mailraft.json" "" (last .) }}
{{- if and $isOfMailraft (eq $release $top.Release.Name) (eq $chart $top.Chart.Name) }}yes{{ end }}
{{- end }}

{{/* The values of `global` that choose the registry and the storage, as JSON. Version 0.2 ignored them, and Kubernetes
refuses to change a StatefulSet's storage. So they count only under a name that 0.2 could not give. */}}
{{- define "mailraft.global" -}}
{{- ternary dict (.Values.global | default dict) (eq (include "mailraft.fullname" .) .Release.Name) | toJson }}
{{- end }}

{{/* The labels that all objects and pods have, as JSON. Only "app" selects, because a selector cannot be changed. */}}
{{- define "mailraft.labels" -}}
{{- $own := dict "app" (include "mailraft.fullname" .) "app.kubernetes.io/instance" .Release.Name }}
{{- merge $own (.Values.commonLabels | default dict) (dict "app.kubernetes.io/name" (include "mailraft.name" .))
    | toJson }}
{{- end }}

{{/* The metadata of an object. The argument is a dictionary: "top" is the top context. "name", "labels" and
"annotations" are optional. The versions are not among the labels of pods, because a change would restart those. */}}
{{- define "mailraft.metadata" -}}
{{- $top := .top }}
{{- $labels := dict "helm.sh/chart" (printf "%s-%s" $top.Chart.Name $top.Chart.Version | replace "+" "_")
                    "app.kubernetes.io/managed-by" $top.Release.Service }}
{{- $labels = merge $labels (omit (.labels | default dict) "app") (include "mailraft.labels" $top | fromJson)
                    (dict "app.kubernetes.io/version" $top.Chart.AppVersion) -}}
metadata:
  name: {{ .name | default (include "mailraft.fullname" $top) }}
  labels:
    {{- toYaml $labels | nindent 4 }}
  {{- with merge dict (.annotations | default dict) ($top.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
