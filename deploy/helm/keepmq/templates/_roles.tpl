{{/*
The roles of each pod. Broker and console are two containers of one pod: a load balancer that
keeps the client's address needs both public ports on the same node.
*/}}
{{- define "keepmq.pods" -}}
identity: [identity]
public: [broker, console]
history: [history]
backup: [backup]
ca: [ca]
{{- end }}

{{/* Takes the root and a pod. Identity has the labels, and so the volume, of a whole server. */}}
{{- define "keepmq.podLabels" -}}
app.kubernetes.io/name: {{ printf "keepmq-%s" (last .) | trimSuffix "-identity" }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end }}

{{- define "keepmq.linkPort" -}}
{{ eq . "console" | ternary 8445 8446 }}
{{- end }}

{{/* Takes a role, and maps each of its peers to the link whose secret they share. */}}
{{- define "keepmq.peers" -}}
{{- if eq . "identity" -}}
{broker: broker, console: console, history: history, backup: backup, ca: ca}
{{- else -}}
identity: {{ . }}
{{- end -}}
{{- end }}

{{/* Takes the root and a role. */}}
{{- define "keepmq.roleConfig" -}}
{{- $root := first . -}}
{{- $role := last . -}}
{{- $peers := dict -}}
{{- range $peer, $link := include "keepmq.peers" $role | fromYaml -}}
{{- $address := printf "%s-%s.%s.svc:%s" $root.Release.Name $peer $root.Release.Namespace (include "keepmq.linkPort" $peer) -}}
{{- $_ := set $peers $peer (dict "address" $address "secret_file" (printf "/etc/keepmq/link/%s/secret" $link)) -}}
{{- end -}}
{{- $config := include "keepmq.config" $root | fromYaml -}}
{{- if ne $role "identity" -}}
{{- $config = omit $config "store" "alerts" "artifacts" -}}
{{- end -}}
{{- $_ := set $config "roles" (list $role) -}}
{{- $_ := set $config "link" (dict "listen" (printf ":%s" (include "keepmq.linkPort" $role)) "peers" $peers) -}}
{{- toYaml $config -}}
{{- end }}
