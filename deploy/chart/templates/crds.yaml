{{- /* The kinds of orders and their admission policies. They are templates, because Helm never upgrades the files in crds/. */}}
{{- /* The folder upstream has ControlPlane, which belongs to CobaltCore unless planes are served. */}}
{{- if .Values.crds.install }}
{{- $root := . }}
{{- range $path, $_ := .Files.Glob (ternary "files/crds/*.yaml" "files/crds/**.yaml" (empty .Values.planes.serve)) }}
{{- range $root.Files.Get $path | splitList "\n---\n" }}
{{- $one := fromYaml . }}
{{- $_ := set $one.metadata "labels" (include "c5c3.labels" $root | fromYaml) }}
{{- $_ := set $one.metadata "annotations" (include "c5c3.keep" $root | fromYaml) }}
---
{{ toYaml $one }}
{{- end }}
{{- else }}
{{- include "c5c3.missing" "files/crds" }}
{{- end }}
{{- end }}
