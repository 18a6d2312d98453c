{{- if not (.Values.roles).separate }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "keepmq.labels" . | nindent 4 }}
spec:
  replicas: 1 # a second replica would be a second, unrelated server
  serviceName: {{ .Release.Name | quote }}
  selector:
    matchLabels: {{- include "keepmq.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "keepmq.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "keepmq.config" . | sha256sum | quote }}
    spec:
      {{- include "keepmq.pod" . | nindent 6 }}
      containers:
        - name: keepmq
          {{- include "keepmq.container" . | nindent 10 }}
          args: [serve, --service, --data, /var/lib/keepmq/data, --config, /etc/keepmq/config/keepmq.yaml, --mqtt, ":8883", --https, ":8443"]
          ports:
            - {name: mqtt, containerPort: 8883}
            - {name: https, containerPort: 8443}
          startupProbe: # an upgrade or a repair of a large data folder takes time
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 900
          # No probe asks /readyz: on a full disk, you must still reach the server to delete and revoke.
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/keepmq}
            - {name: config, mountPath: /etc/keepmq/config, readOnly: true}
            {{- range $i, $name := .Values.secrets }}
            - {name: secret-{{ $i }}, mountPath: "/etc/keepmq/secrets/{{ $name }}", readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ .Release.Name | quote }}}
        {{- range $i, $name := .Values.secrets }}
        - name: secret-{{ $i }}
          secret: {secretName: {{ $name | quote }}, defaultMode: 288} # 0440
        {{- end }}
  volumeClaimTemplates:
    {{- include "keepmq.claim" .Values.storage | nindent 4 }}
{{- end }}
