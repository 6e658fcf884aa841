{{- /* The roles of deploy/rbac/target.yaml. Its cluster-wide bindings become bindings in the listed namespaces. */}}
{{- range .Values.assignedNamespaces }}
{{- if hasSuffix "*" . }}
{{- fail (printf "assignedNamespaces cannot contain the prefix %q, because Kubernetes grants permissions only in named namespaces or in all of them. To use a prefix on this cluster, set everyNamespace to true, and leave assignedNamespaces and keystoneNamespaces empty. The management cluster can then read and write every Secret on this cluster." .) }}
{{- end }}
{{- end }}
{{- $named := include "access.namespaces" . }}
{{- if eq .Values.everyNamespace (not (empty $named)) }}
{{- fail "Set assignedNamespaces to the namespaces in which orders are reconciled, or set everyNamespace to true. everyNamespace cannot be combined with assignedNamespaces or keystoneNamespaces." }}
{{- end }}
{{- range include "access.file" (dict "root" . "path" "files/rights.yaml") | splitList "\n---\n" }}
{{- $one := fromYaml . }}
{{- $meta := $one.metadata }}
{{- if and $one.rules (eq (toString $.Values.evictPods) "false") }}
{{- $rules := list }}
{{- range $one.rules }}
{{- if not (or (has "apps" .apiGroups) (hasPrefix "pods" (first .resources))) }}{{ $rules = append $rules . }}{{ end }}
{{- end }}
{{- $_ := set $one "rules" $rules }}
{{- end }}
{{- range $one.subjects }}
{{- $_ := set . "namespace" $.Release.Namespace }}
{{- $_ := set . "name" $.Values.serviceAccount.name }}
{{- end }}
{{- $_ := set $meta "labels" (include "access.labels" $ | fromYaml) }}
{{- if eq $one.kind "ServiceAccount" }}
{{- $_ := set $meta "name" $.Values.serviceAccount.name }}
{{- $_ := set $meta "namespace" $.Release.Namespace }}
{{- with $.Values.serviceAccount.annotations }}{{ $_ := set $meta "annotations" . }}{{ end }}
{{- if $.Values.serviceAccount.create }}
---
{{ toYaml $one }}
{{- end }}
{{- else if and (eq $one.kind "ClusterRoleBinding") (not $.Values.everyNamespace) }}
{{- $_ := set $one "kind" "RoleBinding" }}
{{- range ternary $.Values.keystoneNamespaces (splitList "," $named) (hasSuffix "-keystone" $one.roleRef.name) }}
{{- $_ := set $meta "namespace" . }}
---
{{ toYaml $one }}
{{- end }}
{{- else if ne $one.kind "Namespace" }}
---
{{ toYaml $one }}
{{- end }}
{{- end }}
{{- if .Values.tokenSecret.create }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Values.serviceAccount.name }}-token
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "access.labels" . | nindent 4 }}
  annotations:
    kubernetes.io/service-account.name: {{ .Values.serviceAccount.name | quote }}
type: kubernetes.io/service-account-token
{{- end }}
