{{- if (.Values.roles).separate }}
{{- range $pod, $roles := include "keepmq.pods" . | fromYaml }}
{{- range $role := $roles }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: "{{ $.Release.Name }}-{{ $role }}"
  labels: {{- include "keepmq.labels" $ | nindent 4 }}
data:
  keepmq.yaml: | {{- include "keepmq.roleConfig" (list $ $role) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: "{{ $.Release.Name }}-{{ $role }}"
  labels: {{- include "keepmq.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {{- include "keepmq.podLabels" (list $ $pod) | nindent 4 }}
  ports:
    - {name: link, port: {{ include "keepmq.linkPort" $role }}}
    {{- if eq $role "ca" }}
    - {name: sign, port: 8884}
    {{- end }}
{{- if and $.Values.roles.generateSecrets (ne $role "identity") }}
{{- $name := printf "%s-link-%s" $.Release.Name $role }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{- include "keepmq.labels" $ | nindent 4 }}
data: # an upgrade keeps the secret
  secret: {{ lookup "v1" "Secret" $.Release.Namespace $name | dig "data" "secret" (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
