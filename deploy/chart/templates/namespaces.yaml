{{- /* The guard of the planes' namespaces. `c5c3-orders install` prints it from the same file. */}}
{{- if and .Values.planes.serve .Values.planes.protectNamespaces }}
{{- $parts := include "c5c3.file" (dict "root" . "path" "files/plane-namespaces.yaml") | splitList "\n---\n" }}
{{- range initial $parts }}
{{- $one := fromYaml . }}
{{- $_ := set $one.metadata "labels" (include "c5c3.labels" $ | fromYaml) }}
{{- $_ := set $one.metadata "annotations" (include "c5c3.keep" $ | fromYaml) }}
---
{{ toYaml $one }}
{{- end }}
{{- range uniq .Values.planes.serve }}
{{- $one := last $parts | fromYaml }}
{{- $_ := set $one.metadata "name" (printf "%s.%s" . $one.spec.policyName) }}
{{- $_ := set $one.metadata "labels" (include "c5c3.labels" $ | fromYaml) }}
{{- $_ := set $one.spec.paramRef "namespace" . }}
{{- $_ := set $one.spec.matchResources.namespaceSelector.matchLabels "kubernetes.io/metadata.name" . }}
---
{{ toYaml $one }}
{{- end }}
{{- end }}
