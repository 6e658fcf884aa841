{{- /* A version as a label's value. Flux appends "+" and a digest to the chart's version. */}}
{{- define "access.labelValue" -}}
{{ . | replace "+" "_" | trunc 63 | trimAll "-_." | quote }}
{{- end }}

{{- define "access.ownLabels" -}}
app.kubernetes.io/name: target-cluster-access
app.kubernetes.io/part-of: c5c3-orders
app.kubernetes.io/version: {{ include "access.labelValue" .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "access.labelValue" (printf "%s-%s" .Chart.Name .Chart.Version) }}
{{- end }}

{{- define "access.labels" -}}
{{ mergeOverwrite (include "access.ownLabels" . | fromYaml) (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- /* Ends the rendering for a missing file. Definitions and rights are links to other folders of the repository. */}}
{{- define "access.missing" -}}
{{- fail (printf "the chart has no %s, probably because its symbolic links were dropped, which happens with Flux Git sources. Install the packaged chart instead. To build it, run `make dist` or `helm package deploy/target-cluster-access` in a clone of the repository (see docs/how-to/install-from-git.md)." .) }}
{{- end }}

{{- /* A required file of the chart. Git without support for links writes a link's target into the file. */}}
{{- define "access.file" -}}
{{- $text := .root.Files.Get .path }}
{{- if or (not $text) (hasPrefix "../" $text) }}{{ include "access.missing" .path }}{{ end }}
{{- $text }}
{{- end }}

{{- define "access.namespaces" -}}
{{- concat .Values.assignedNamespaces .Values.keystoneNamespaces | uniq | join "," }}
{{- end }}
