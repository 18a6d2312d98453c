{{- if include "keepmq.cluster" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "keepmq.nodes" . | quote }}
  labels: {{- include "keepmq.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a node is ready only after it has found the others
  selector: {{- include "keepmq.labels" . | nindent 4 }}
  ports:
    - {name: cluster, port: 8447, targetPort: cluster}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "keepmq.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1 # however many nodes there are, any two may share a group of three replicas
  selector:
    matchLabels: {{- include "keepmq.labels" . | nindent 6 }}
{{- if default dict .Values.cluster | dig "networkPolicy" true }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "keepmq.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "keepmq.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8883}, {port: 8443}]
    - ports: [{port: 8447}]
      from:
        - podSelector:
            matchLabels: {{- include "keepmq.labels" . | nindent 14 }}
        {{- if include "keepmq.hasBrokers" . }}
        - podSelector:
            matchLabels: {{- include "keepmq.brokerLabels" . | nindent 14 }}
        {{- end }}
{{- end }}
{{- if not (.Values.cluster).secret }}
{{- $name := include "keepmq.clusterSecret" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{- include "keepmq.labels" . | nindent 4 }}
data: # an upgrade keeps the secret
  secret: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "secret" (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- end }}
