{{- /* What an upgrade may do to the running StatefulSet. `helm template` cannot see it, and checks nothing. */}}
{{- $replicas := include "keepmq.replicas" . | int }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if eq (dig "spec" "serviceName" "" $running) (include "keepmq.nodes" .) }}
{{- $ready := dig "status" "readyReplicas" 0 $running | int }}
{{- if eq $replicas 1 }}
{{- fail (printf "replicas: this release is a cluster, and cannot become a single server; set replicas=%d" (int $running.spec.replicas)) }}
{{- else if lt $replicas $ready }}
{{- fail (printf "replicas: %d nodes are ready; first run keepmq cluster remove for the pods from %s-%d upwards" $ready .Release.Name $replicas) }}
{{- else if and $ready (lt $ready (min $replicas $running.spec.replicas)) (ne (int (.Values.cluster).repairRevision) .Release.Revision) }}
{{- /* A rolling update starts at the highest pod, and does not look at the lower ones. */}}
{{- $why := printf "only %d of %d nodes are ready, and an upgrade would stop another one" $ready (int $running.spec.replicas) }}
{{- fail (printf "%s; wait for them. If this upgrade repairs them, add --set cluster.repairRevision=%d" $why .Release.Revision) }}
{{- end }}
{{- else if and $running (gt $replicas 1) }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-public" .Release.Name) }}
{{- fail "replicas: this release has separate roles; restore a backup as a single server before you make it a cluster" }}
{{- end }}
# A single server becomes a cluster. Its StatefulSet must be made anew: serviceName and podManagementPolicy
# cannot change, and a rolling update would wait for the new pods, which wait for pod 0. This empty hook has
# the same name, so Helm deletes the old StatefulSet to make room for it. The volume stays.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  replicas: 0
  serviceName: {{ .Release.Name | quote }}
  selector:
    matchLabels: {app.kubernetes.io/name: keepmq-upgrade}
  template:
    metadata:
      labels: {app.kubernetes.io/name: keepmq-upgrade}
    spec:
      {{- include "keepmq.pod" . | nindent 6 }}
      containers:
        - name: unused
          {{- include "keepmq.container" . | nindent 10 }}
{{- end }}
