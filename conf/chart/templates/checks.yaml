{{- /* Refuses what the schema cannot see. `lookup` finds nothing under `helm template`. */}}
{{- $name := .Release.Name }}
{{- $replicas := int .Values.replicas }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}

{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" $name) }}
{{- fail "The release's name must begin with a letter, and have at most 40 letters, digits and dashes." }}
{{- end }}
{{- if has $name (list "y" "n" "yes" "no" "on" "off" "true" "false" "null") }}
{{- fail (printf "The release cannot be named %q, because YAML does not read that as a text." $name) }}
{{- end }}
{{- if and .Values.settings.tls (not .Values.tls.secretName) }}
{{- fail "settings.tls needs tls.secretName." }}
{{- end }}
{{- if and .Values.backup.restore (not .Values.backup.claimName) }}
{{- fail "backup.restore needs backup.claimName." }}
{{- end }}
{{- if and .Values.backup.restore $live }}
{{- fail "backup.restore makes a new cluster. Uninstall this one first." }}
{{- end }}

{{- /* The claim of a further pod shows a larger cluster even after it was uninstalled. */}}
{{- $further := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-%d" $name (add1 $replicas)) }}
{{- $before := dig "spec" "replicas" 0 $live | int }}
{{- if and (or $further (and $before (ne $before $replicas))) (ne (int .Values.resizeTo) $replicas) }}
{{- fail (printf "The cluster has pods or volumes for another number of members than %d. %s Confirm with resizeTo=%d."
    $replicas "Send RAFT REMOVE before you take pods away, and RAFT ADD after you add some." $replicas) }}
{{- end }}

{{- /* A pod that was removed from the cluster is not ready. */}}
{{- range $id := untilStep (int (add1 $replicas)) (int (add1 $before)) 1 }}
{{- if include "mailraft.isReady" (list $ $id) }}
{{- fail (printf "Pod %s-%d is still a member. Send RAFT REMOVE %d first." $name $id $id) }}
{{- end }}
{{- end }}

{{- /* A rolling update stops the last pod first, even if the others are down. */}}
{{- $lastIsReady := include "mailraft.isReady" (list $ $before) }}
{{- $noneToSpare := eq (dig "status" "readyReplicas" 0 $live | int) (div $before 2 | add1 | int) }}
{{- $checksum := include "mailraft.node" . | sha256sum | trunc 16 }}
{{- $restarts := ne (dig "metadata" "annotations" "checksum/pod" "" $live) $checksum }}
{{- if and (gt $before 1) $restarts $noneToSpare $lastIsReady (not .Values.allowOutage) }}
{{- fail "A rolling update would take the majority away. Wait until all pods are ready, or set allowOutage=true." }}
{{- end }}
