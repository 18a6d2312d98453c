{{- if not (.Values.roles).separate }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "keepmq.labels" . | nindent 4 }}
data:
  keepmq.yaml: | {{- include "keepmq.config" . | nindent 4 }}
{{- end }}
