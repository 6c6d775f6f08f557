{{- /* Refuses what the schema cannot see. `lookup` finds nothing under `helm template`. */}}
{{- $name := include "mailraft.fullname" . }}
{{- $replicas := int .Values.replicas }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}

{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" $name) }}
{{- fail (printf "The objects of this release would be named %q. %s Set fullnameOverride." $name
    "The name must begin with a letter, and have at most 40 letters, digits and dashes.") }}
{{- end }}
{{- if has $name (list "y" "n" "yes" "no" "on" "off" "true" "false" "null") }}
{{- fail (printf "The release cannot be named %q, because YAML does not read that name as a string." $name) }}
{{- end }}

{{- /* All charts of a release share the dictionary .Release, so each copy of this one can note its name there. */}}
{{- if hasKey .Release (print "mailraft/" $name) }}
{{- fail (printf "Two copies of this chart would be named %s. Set fullnameOverride for each." $name) }}
{{- end }}
{{- $_ := set .Release (print "mailraft/" $name) true }}

{{- /* The value `enabled` is not meant to rename. The claims show an earlier name even after an uninstall. */}}
{{- $isChosen := or .Values.nameOverride .Values.fullnameOverride }}
{{- if not (or $isChosen (eq $name .Release.Name) (lookup "v1" "ConfigMap" .Release.Namespace $name)) }}
{{- range $id := untilStep 1 (int (add1 $replicas)) 1 }}
{{- $old := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $.Release.Name $id) }}
{{- $new := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name $id) }}
{{- if and (eq (dig "metadata" "labels" "app" "" $old) $.Release.Name) (not $new) }}
{{- fail (print "The value `enabled` renames the objects, so the cluster would start without the data in the claim "
    $old.metadata.name
    ". Set fullnameOverride=" $.Release.Name " to keep that data, or fullnameOverride=" $name " for a new cluster.") }}
{{- end }}
{{- end }}
{{- end }}

{{- $hasNoPods := and .Release.IsUpgrade (not $live) }}
{{- if $hasNoPods }}
{{- range (lookup "v1" "ConfigMap" .Release.Namespace "").items }}
{{- if and (ne .metadata.name $name) (include "mailraft.owns" (list $ .)) }}
{{- fail (printf "Under the name %s, the cluster would start without its data. Set fullnameOverride=%s." $name
    .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if and (hasKey .Values "enabled") (not .Values.enabled) }}
{{- fail "enabled=false works only if this chart is a dependency, with that value as its condition in Chart.yaml." }}
{{- end }}
{{- range $key, $list := pick .Values "priorities" "zones" }}
{{- if gt (len ($list | default list)) $replicas }}
{{- fail (printf "%s has %d values, but there are only %d replicas." $key (len $list) $replicas) }}
{{- end }}
{{- end }}
{{- range list .Values.commonLabels .Values.podLabels (.Values.jobs).podLabels }}
{{- if hasKey (. | default dict) "app" }}
{{- fail "The label \"app\" cannot be set, because the Services and the StatefulSet use it as their selector." }}
{{- end }}
{{- end }}
{{- if ne (empty .Values.backup.user) (empty .Values.backup.secretName) }}
{{- fail "backup.user and backup.secretName must be set together." }}
{{- end }}
{{- if and .Values.settings.tls (not .Values.tls.secretName) }}
{{- fail "settings.tls needs tls.secretName." }}
{{- end }}
{{- $settings := include "mailraft.settings" . | fromJson }}
{{- if lt (int ($settings.feature_level_max | default 11)) 11 }}
{{- fail "settings.feature_level_max must be at least 11. Remove it while the pods still run 1.4, and upgrade when INFO raft shows raft_feature_level:11." }}
{{- end }}
{{- if and .Values.backup.restore (not .Values.backup.claimName) }}
{{- fail "backup.restore needs backup.claimName." }}
{{- end }}
{{- if and .Values.backup.restore $live }}
{{- fail "backup.restore creates a new cluster. Uninstall the existing release first." }}
{{- end }}

{{- /* The claim of a further pod shows a larger cluster even after it was uninstalled. */}}
{{- $further := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-%d" $name (add1 $replicas)) }}
{{- $before := dig "spec" "replicas" 0 $live | int }}
{{- if and (or $further (and $before (ne $before $replicas))) (ne (int .Values.resizeTo) $replicas) }}
{{- fail (printf "The existing pods or volumes are for a cluster whose size is not %d. %s Confirm with resizeTo=%d."
    $replicas "Run mailraft remove before scaling down, and mailraft add after scaling up." $replicas) }}
{{- end }}

{{- /* A pod that was removed from the cluster is not ready. */}}
{{- range $id := untilStep (int (add1 $replicas)) (int (add1 $before)) 1 }}
{{- if include "mailraft.isReady" (list $ $id) }}
{{- fail (printf "Pod %s-%d is still a cluster member. Run mailraft remove %d first." $name $id $id) }}
{{- end }}
{{- end }}

{{- /* A rolling update stops the last pod first, even if the others are down. */}}
{{- $lastIsReady := include "mailraft.isReady" (list $ $before) }}
{{- $noneToSpare := eq (dig "status" "readyReplicas" 0 $live | int) (div $before 2 | add1 | int) }}
{{- $checksum := include "mailraft.node" . | sha256sum | trunc 16 }}
{{- $restarts := ne (dig "metadata" "annotations" "checksum/pod" "" $live) $checksum }}
{{- if and (gt $before 1) $restarts $noneToSpare $lastIsReady (not .Values.allowOutage) }}
{{- fail "A rolling update would cause a loss of quorum. Wait until all pods are ready, or set allowOutage=true." }}
{{- end }}

{{- with (.Values.survivor).confirmed }}
{{- if not (regexMatch "^[0-9a-f]{32}$" (toString .)) }}
{{- fail "Set survivor.confirmed to the cluster_uuid that the plan of survivor.id prints, or to false." }}
{{- end }}
{{- end }}
{{- $survivor := (.Values.survivor).id | default 0 | int }}
{{- if or (gt $survivor $replicas) (and (.Values.survivor).confirmed (not $survivor)) }}
{{- fail (printf "survivor.id must be 1 to %d, or else 0 with survivor.confirmed=false." $replicas) }}
{{- end }}
{{- if and $survivor .Values.backup.restore }}
{{- fail "Use either survivor.id or backup.restore." }}
{{- end }}
{{- if and $survivor (eq (dig "cluster" "birth" "" .Values.settings) "majority") }}
{{- fail "Set settings.cluster.birth=all. Otherwise the empty pods could bootstrap a cluster without the survivor." }}
{{- end }}
{{- if and $survivor (gt (dig "status" "readyReplicas" 0 $live | int) (div $before 2 | int)) }}
{{- fail "A majority of the pods are ready, so the cluster does not need recovery. Set survivor.id=0." }}
{{- end }}

{{- /* Beside the survivor's new cluster, pods with old volumes could form a second one, with the old data. */}}
{{- $founding := dict }}
{{- if $hasNoPods }}{{ $founding = lookup "batch/v1" "Job" .Release.Namespace (print $name "-survivor") }}{{ end }}
{{- if and $founding (not (.Values.survivor).confirmed) }}
{{- if not (dig "status" "succeeded" 0 $founding) }}
{{- fail (printf "The job %s-survivor is not complete. Wait for it. If it has failed, delete it." $name) }}
{{- end }}
{{- $kept := index (first $founding.spec.template.spec.containers).args 1 | int }}
{{- range $id := without (untilStep 1 (int (add1 $replicas)) 1) $kept }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name $id) }}
{{- fail (printf "The claim data-%s-%d belongs to the old cluster. Delete it first." $name $id) }}
{{- end }}
{{- end }}
{{- end }}
