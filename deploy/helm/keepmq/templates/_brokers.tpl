{{/* The values of the brokers, checked, and with their defaults for `helm upgrade --reuse-values`. */}}
{{- define "keepmq.brokers" -}}
{{- $brokers := dict "replicas" 0 "maxReplicas" 0 "targetCPU" 70 "targetMemory" 80 "secret" "" "serviceAnnotations" dict
  "nodeSelector" dict "tolerations" list "resources" (dict "requests" (dict "cpu" "500m" "memory" "512Mi")) -}}
{{- range $key, $value := .Values.brokers -}}
{{- if not (hasKey $brokers $key) -}}
{{- fail (printf "brokers.%s: there is no such value; there are %s" $key (keys $brokers | sortAlpha | join ", ")) -}}
{{- end -}}
{{- $_ := set $brokers $key $value -}}
{{- end -}}
{{- range list "replicas" "maxReplicas" "targetCPU" "targetMemory" -}}
{{- if not (regexMatch "^[0-9]+$" (get $brokers . | toString)) -}}
{{- fail (printf "brokers.%s: must be a whole number from 0, not %v" . (get $brokers .)) -}}
{{- end -}}
{{- $_ := set $brokers . (get $brokers . | int) -}}
{{- end -}}
{{- if and $brokers.replicas (not (include "keepmq.cluster" .)) -}}
{{- fail "brokers.replicas: brokers need a cluster; set replicas to 3 or more" -}}
{{- else if and $brokers.maxReplicas (or (not $brokers.replicas) (lt $brokers.maxReplicas $brokers.replicas)) -}}
{{- fail "brokers.maxReplicas: set brokers.replicas between 1 and this number, or set this to 0 for no autoscaler" -}}
{{- else if and $brokers.maxReplicas (not $brokers.targetCPU) (not $brokers.targetMemory) -}}
{{- fail "brokers.targetCPU: the autoscaler needs this or brokers.targetMemory above 0" -}}
{{- else if eq $brokers.secret (include "keepmq.clusterSecret" .) -}}
{{- fail "brokers.secret: the cluster's secret gives access to all data; name another Secret" -}}
{{- end -}}
{{- toYaml $brokers -}}
{{- end }}

{{/* Not empty if there are brokers. */}}
{{- define "keepmq.hasBrokers" -}}
{{- if (include "keepmq.brokers" . | fromYaml).replicas }}true{{ end -}}
{{- end }}

{{/* Not empty if there are brokers, or have been: devices know the address of their Service. */}}
{{- define "keepmq.hasMQTTService" -}}
{{- if include "keepmq.hasBrokers" . -}}
true
{{- else if include "keepmq.cluster" . -}}
{{- $running := lookup "v1" "Service" .Release.Namespace (printf "%s-mqtt" .Release.Name) -}}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $running) "keepmq-brokers" }}true{{ end -}}
{{- end -}}
{{- end }}

{{- define "keepmq.brokerLabels" -}}
{{ include "keepmq.podLabels" (list . "brokers") }}
{{- end }}

{{- define "keepmq.brokerSecret" -}}
{{ (.Values.brokers).secret | default (printf "%s-brokers" .Release.Name) }}
{{- end }}

{{/* Only what a broker uses. Its seeds are the three nodes that every cluster has, so adding nodes restarts no broker. */}}
{{- define "keepmq.brokerConfig" -}}
{{- $server := include "keepmq.serverConfig" . | fromYaml -}}
{{- $config := pick $server "domain" "log" "mqtt" "https" "limits" "proxy" -}}
{{- with $server.traces -}}
{{- $_ := set $config "traces" (pick . "endpoint") -}}
{{- end -}}
{{- $_ := set $config "roles" (list "broker") -}}
{{- $_ := set $config "cluster" (dict "seeds" (slice $server.cluster.seeds 0 3) "broker_secret_file" $server.cluster.broker_secret_file) -}}
{{- toYaml $config -}}
{{- end }}

{{/*
Not empty if the manifest of a running Deployment can do without `replicas`, which a rollback would set against the autoscaler.
Taking that field away leaves one pod, unless Helm applies on the server's side and the autoscaler has taken the field over.
*/}}
{{- define "keepmq.mayOmitReplicas" -}}
{{- $applied := false -}}
{{- $scaled := false -}}
{{- range dig "metadata" "managedFields" list . -}}
{{- $applied = or $applied (eq .operation "Apply") -}}
{{- $scaled = or $scaled (eq (get . "subresource") "scale") -}}
{{- end -}}
{{- if or (empty .) (dig "metadata" "annotations" "keepmq/replicas" "" .) (and $applied $scaled) }}true{{ end -}}
{{- end }}
