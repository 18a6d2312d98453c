{{/*
`helm upgrade --reuse-values` brings no defaults for values that the earlier chart lacked,
so every value of a cluster has its default in the templates too.
*/}}

{{/* The number of pods, after checking it and the values that are easy to misspell. */}}
{{- define "keepmq.replicas" -}}
{{- range list "replica" "replicaCount" -}}
{{- if hasKey $.Values . -}}
{{- fail (printf "%s: there is no such value; set replicas" .) -}}
{{- end -}}
{{- end -}}
{{- range keys (omit (.Values.cluster | default dict) "secret" "strictSpread" "networkPolicy" "repairRevision") -}}
{{- fail (printf "cluster.%s: there is no such value; there are secret, strictSpread, networkPolicy and repairRevision" .) -}}
{{- end -}}
{{- if kindIs "string" ((.Values.config).proxy).trusted -}}
{{- fail "config.proxy.trusted: must be a list; write --set 'config.proxy.trusted={10.0.0.0/8}'" -}}
{{- end -}}
{{- $replicas := hasKey .Values "replicas" | ternary .Values.replicas 1 | toString -}}
{{- if eq $replicas "2" -}}
{{- fail "replicas: two nodes stop when either fails; set 1 for a single server, or 3 or more for a cluster" -}}
{{- else if not (regexMatch "^[1-9][0-9]*$" $replicas) -}}
{{- fail (printf "replicas: must be 1 for a single server, or 3 or more for a cluster, not %s" $replicas) -}}
{{- else if and (ne $replicas "1") (.Values.roles).separate -}}
{{- fail "replicas: a cluster cannot have separate roles; set replicas to 1, or roles.separate to false" -}}
{{- end -}}
{{- $replicas -}}
{{- end }}

{{/* Not empty for a cluster. */}}
{{- define "keepmq.cluster" -}}
{{- if ne (include "keepmq.replicas" .) "1" }}true{{ end -}}
{{- end }}

{{/* The headless Service, which gives each node a name. */}}
{{- define "keepmq.nodes" -}}
{{ .Release.Name }}-nodes
{{- end }}

{{/* Takes the root and the name of a pod. */}}
{{- define "keepmq.nodeAddress" -}}
{{ last . }}.{{ include "keepmq.nodes" (first .) }}.{{ (first .).Release.Namespace }}.svc:8447
{{- end }}

{{- define "keepmq.clusterSecret" -}}
{{ (.Values.cluster).secret | default (printf "%s-cluster" .Release.Name) }}
{{- end }}

{{/* keepmq.config with the settings of a cluster, if this is one. */}}
{{- define "keepmq.serverConfig" -}}
{{- $config := include "keepmq.config" . | fromYaml -}}
{{- if include "keepmq.cluster" . -}}
{{- $seeds := list -}}
{{- range $i := until (include "keepmq.replicas" . | int) -}}
{{- $seeds = append $seeds (include "keepmq.nodeAddress" (list $ (printf "%s-%d" $.Release.Name $i))) -}}
{{- end -}}
{{- $defaults := dict "mqtt" (dict "drain_time" "30s" "will_grace" "60s") -}}
{{- $fixed := dict "cluster" (dict "seeds" $seeds "secret_file" "/etc/keepmq/cluster/secret") -}}
{{- if include "keepmq.hasBrokers" . -}}
{{- $_ := set $fixed.cluster "broker_secret_file" "/etc/keepmq/brokers/secret" -}}
{{- end -}}
{{- $config = mergeOverwrite $defaults $config $fixed -}}
{{- end -}}
{{- toYaml $config -}}
{{- end }}

{{/* Changes when the pods must restart. Running nodes need no new seeds, so scaling restarts none. */}}
{{- define "keepmq.configChecksum" -}}
{{- $config := include "keepmq.serverConfig" . | fromYaml -}}
{{- $_ := unset (default dict $config.cluster) "seeds" -}}
{{- toYaml $config | sha256sum -}}
{{- end }}

{{/*
How long a pod that stops still accepts clients: Kubernetes takes it out of the Service only while it stops. This is
passed as a flag, because pods of the earlier release read the new ConfigMap too if they restart during an upgrade.
*/}}
{{- define "keepmq.drainDelay" -}}
{{- include "keepmq.serverConfig" . | fromYaml | dig "mqtt" "drain_delay" (include "keepmq.cluster" . | empty | ternary "0s" "10s") -}}
{{- end }}

{{/* The seconds that a pod gets to stop: mqtt.drain_delay, mqtt.drain_time and 30 more, and at least 60. */}}
{{- define "keepmq.gracePeriod" -}}
{{- $drain := include "keepmq.serverConfig" . | fromYaml | dig "mqtt" "drain_time" "0s" | toString -}}
{{- $end := toDate "2006-01-02T15:04:05Z07:00" "1970-01-01T00:00:30Z" -}}
{{- range $key, $time := dict "drain_time" $drain "drain_delay" (include "keepmq.drainDelay" .) -}}
{{- if not (regexMatch "^(0|([0-9]+(\\.[0-9]+)?(ms|s|m|h))+)$" $time) -}}
{{- fail (printf "config.mqtt.%s: must be a duration such as 45s, not %s" $key $time) -}}
{{- end -}}
{{- $end = mustDateModify $time $end -}}
{{- end -}}
{{- max 60 (unixEpoch $end) -}}
{{- end }}

{{/* Spreads pods over zones and hosts. Takes the root and the pods' labels. */}}
{{- define "keepmq.spread" -}}
topologySpreadConstraints:
  {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - topologyKey: {{ . }}
    maxSkew: 1
    {{- if ((first $).Values.cluster).strictSpread }}
    nodeTaintsPolicy: Honor # a machine that can take no pod must not hold the minimum at 0
    {{- end }}
    whenUnsatisfiable: {{ ((first $).Values.cluster).strictSpread | empty | ternary "ScheduleAnyway" "DoNotSchedule" }}
    labelSelector:
      matchLabels: {{- last $ | nindent 8 }}
  {{- end }}
{{- end }}

{{/* Kubernetes 1.35 copies a node's zone to its pods. Before that, the variable is empty. */}}
{{- define "keepmq.zoneVariable" -}}
- name: POD_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}
