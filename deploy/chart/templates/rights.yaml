{{- /* The rights of deploy/rbac/management.yaml and planes.yaml, which a cluster without Helm applies as they are; names alone may differ. */}}
{{- $namespaces := dict "c5c3-system" .Release.Namespace "c5c3-clusters" .Values.clustersNamespace.name }}
{{- $objects := include "c5c3.file" (dict "root" . "path" "files/rights.yaml") | splitList "\n---\n" }}
{{- if .Values.planes.serve }}
{{- $objects = concat $objects (include "c5c3.file" (dict "root" . "path" "files/planes.yaml") | splitList "\n---\n") }}
{{- end }}
{{- range $objects }}
{{- $one := fromYaml . }}
{{- $meta := $one.metadata }}
{{- if and $one.rules (eq (toString $.Values.evictPods) "false") }}
{{- $rules := list }}
{{- range $one.rules }}
{{- if not (or (has "apps" .apiGroups) (hasPrefix "pods" (first .resources))) }}{{ $rules = append $rules . }}{{ end }}
{{- end }}
{{- $_ := set $one "rules" $rules }}
{{- end }}
{{- with $meta.namespace }}{{ $_ := set $meta "namespace" (index $namespaces .) }}{{ end }}
{{- range $one.subjects }}
{{- $_ := set . "namespace" $.Release.Namespace }}
{{- $_ := set . "name" $.Values.serviceAccount.name }}
{{- end }}
{{- $wanted := $.Values.rbac.create }}
{{- if eq $one.kind "Namespace" }}
{{- $wanted = and $.Values.clustersNamespace.create (eq $meta.name "c5c3-clusters") }}
{{- $_ := set $meta "name" (index $namespaces $meta.name) }}
{{- $_ := set $meta "annotations" (include "c5c3.keep" $ | fromYaml) }}
{{- else if eq $meta.name "c5c3-orders-stores" }}
{{- $wanted = and $wanted $.Values.planes.openBaoURL }}
{{- else if eq $one.kind "ServiceAccount" }}
{{- $wanted = $.Values.serviceAccount.create }}
{{- $_ := set $meta "name" $.Values.serviceAccount.name }}
{{- with $.Values.serviceAccount.annotations }}{{ $_ := set $meta "annotations" . }}{{ end }}
{{- end }}
{{- if $wanted }}
{{- $_ := set $meta "labels" (include "c5c3.labels" $ | fromYaml) }}
---
{{ toYaml $one }}
{{- end }}
{{- end }}
