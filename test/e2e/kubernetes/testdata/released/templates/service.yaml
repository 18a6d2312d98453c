apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "keepmq.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  # Network rules, rate limits and the audit log need the client's own address.
  externalTrafficPolicy: Local
  {{- end }}
  {{- if (.Values.roles).separate }}
  publishNotReadyAddresses: true # a restart of the console must not take MQTT away
  selector: {{- include "keepmq.podLabels" (list . "public") | nindent 4 }}
  {{- else }}
  selector: {{- include "keepmq.labels" . | nindent 4 }}
  {{- end }}
  ports:
    - {name: mqtt, port: {{ .Values.service.mqttPort }}, targetPort: mqtt}
    - {name: https, port: {{ .Values.service.httpsPort }}, targetPort: https}
