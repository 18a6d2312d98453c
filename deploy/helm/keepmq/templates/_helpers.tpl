{{- define "keepmq.labels" -}}
app.kubernetes.io/name: keepmq
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "keepmq.config" -}}
{{- $domain := required "set domain to the name that devices and browsers use" .Values.domain -}}
{{- $defaults := dict "domain" $domain "log" (dict "format" "json") "https" (dict "url" (printf "https://%s:%d" $domain (int .Values.service.httpsPort) | trimSuffix ":443")) -}}
{{- $config := mergeOverwrite $defaults (deepCopy .Values.config) -}}
{{- $_ := set $config "names" (append (default list $config.names) (printf "%s.%s.svc" .Release.Name .Release.Namespace)) -}}
{{- toYaml $config -}}
{{- end }}
