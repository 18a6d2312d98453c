{{- if include "keepmq.hasBrokers" . }}
{{- $brokers := include "keepmq.brokers" . | fromYaml }}
{{- $name := printf "%s-brokers" .Release.Name }}
{{- $labels := include "keepmq.brokerLabels" . }}
{{- $autoscaled := gt (int $brokers.maxReplicas) (int $brokers.replicas) }}
{{- $pod := include "keepmq.pod" . | fromYaml }}
{{- range list "nodeSelector" "tolerations" }}
{{- $_ := set $pod . (get $brokers . | default (get $pod .)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote $name }}
  labels: {{- $labels | nindent 4 }}
data:
  keepmq.yaml: | {{- include "keepmq.brokerConfig" . | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ quote $name }}
  labels: {{- $labels | nindent 4 }}
  {{- $running := lookup "apps/v1" "Deployment" .Release.Namespace $name }}
  {{- $leftOut := and $autoscaled (include "keepmq.mayOmitReplicas" $running) }}
  {{- if $leftOut }}
  annotations: {keepmq/replicas: omitted}
  {{- end }}
spec:
  {{- if not $autoscaled }}
  replicas: {{ $brokers.replicas }}
  {{- else if not $leftOut }}
  replicas: {{ $running.spec.replicas }}
  {{- end }}
  minReadySeconds: 10
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations:
        checksum/config: {{ include "keepmq.brokerConfig" . | sha256sum | quote }}
    spec:
      {{- toYaml $pod | nindent 6 }}
      {{- include "keepmq.spread" (list . $labels) | nindent 6 }}
      containers:
        - name: keepmq
          {{- include "keepmq.container" . | nindent 10 }}
          args: [serve, --service, --data, /var/lib/keepmq/data, --config, /etc/keepmq/config/keepmq.yaml, --mqtt, ":8883", --https, ":8443",
            "--cluster-zone=$(POD_ZONE)", "--drain-delay={{ include "keepmq.drainDelay" . }}"]
          env: {{- include "keepmq.zoneVariable" . | nindent 12 }}
          ports:
            - {name: mqtt, containerPort: 8883}
            - {name: https, containerPort: 8443}
          startupProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 1
            failureThreshold: 60
          readinessProbe: # tolerates an election
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 4
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {{ toJson $brokers.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/keepmq}
            - {name: config, mountPath: /etc/keepmq/config, readOnly: true}
            - {name: brokers, mountPath: /etc/keepmq/brokers, readOnly: true}
      volumes:
        - name: data # the pod's key and the list of nodes
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        - name: config
          configMap: {name: {{ quote $name }}}
        - name: brokers
          secret: {secretName: {{ include "keepmq.brokerSecret" . | quote }}, defaultMode: 288} # 0440
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 10% # rounded up
  selector:
    matchLabels: {{- $labels | nindent 6 }}
{{- if $autoscaled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ quote $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ quote $name }}}
  minReplicas: {{ $brokers.replicas }}
  maxReplicas: {{ $brokers.maxReplicas }}
  metrics:
    {{- range $resource, $target := dict "cpu" $brokers.targetCPU "memory" $brokers.targetMemory }}
    {{- if $target }}
    - type: Resource
      resource: {name: {{ $resource }}, target: {type: Utilization, averageUtilization: {{ $target }}}}
    {{- end }}
    {{- end }}
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 60 # the handshakes after a restart are no lasting load
    scaleDown: # each pod that goes makes its clients reconnect
      stabilizationWindowSeconds: 900
      policies: [{type: Pods, value: 1, periodSeconds: 300}]
{{- end }}
{{- if default dict .Values.cluster | dig "networkPolicy" true }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ quote $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $labels | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 8883}, {port: 8443}]
  egress:
    - ports: [{port: 8447}]
      to:
        - podSelector:
            matchLabels: {{- include "keepmq.labels" . | nindent 14 }}
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
{{- end }}
{{- if not $brokers.secret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{- $labels | nindent 4 }}
data: # an upgrade keeps the secret
  secret: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "secret" (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- end }}
