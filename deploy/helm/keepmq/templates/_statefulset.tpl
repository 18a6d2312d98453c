{{/* The fields that Kubernetes cannot change in a StatefulSet. Those of a running one are kept. */}}

{{/*
The policy of a StatefulSet with one pod. Takes the root and its name. Under Kubernetes' default, a pod that never
becomes ready is not replaced, not even by a rollback. `helm template` cannot see what runs, and keeps that default.
*/}}
{{- define "keepmq.podManagement" -}}
{{- $root := first . -}}
{{- $seesKubernetes := lookup "apps/v1" "StatefulSet" $root.Release.Namespace "" -}}
{{- $running := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (last .) -}}
{{- if and $seesKubernetes (eq (dig "spec" "podManagementPolicy" "Parallel" $running) "Parallel") -}}
podManagementPolicy: Parallel
{{- end -}}
{{- end }}

{{/* The bytes of a size such as 20Gi. */}}
{{- define "keepmq.bytes" -}}
{{- $factors := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "m" 1e-3 -}}
{{- $suffix := regexFind "[A-Za-z]*$" (toString .) -}}
{{- mulf (toString . | trimSuffix $suffix) (get $factors $suffix | default 1) | int64 -}}
{{- end }}

{{/* The claim template. Takes the root, the StatefulSet's name and the size. Refuses a size that the volumes do not have. */}}
{{- define "keepmq.claim" -}}
{{- $root := index . 0 -}}
{{- $name := index . 1 -}}
{{- $size := index . 2 -}}
{{- $namespace := $root.Release.Namespace -}}
{{- with lookup "apps/v1" "StatefulSet" $namespace $name -}}
{{- $first := (first .spec.volumeClaimTemplates).spec.resources.requests.storage -}}
{{- $wanted := include "keepmq.bytes" $size | int64 -}}
{{- $before := include "keepmq.bytes" $first | int64 -}}
{{- if lt $wanted $before -}}
{{- fail (printf "storage: the volumes of %s cannot shrink; set their size to %s or more" $name $first) -}}
{{- else if gt $wanted $before -}}
{{- $small := list -}}
{{- range until (int .spec.replicas) -}}
{{- with lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name .) -}}
{{- if lt (include "keepmq.bytes" .spec.resources.requests.storage | int64) $wanted -}}
{{- $small = append $small .metadata.name -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if $small -}}
{{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $size))) | toJson -}}
{{- fail (printf "storage: Helm cannot grow a volume; first run: kubectl patch pvc %s -n %s -p '%s'" (join " " $small) $namespace $patch) -}}
{{- end -}}
{{- $size = $first -}}
{{- end -}}
{{- end -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with $root.Values.storage.className }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests: {storage: {{ $size | quote }}}
{{- end }}
