{{- /* The roles of deploy/rbac/people.yaml. Their own labels stay, because Kubernetes aggregates by them. */}}
{{- if and .Values.rbac.create (dig "create" true (.Values.peopleRoles | default dict)) }}
{{- range include "c5c3.file" (dict "root" . "path" "files/people.yaml") | splitList "\n---\n" }}
---
{{ merge (fromYaml .) (dict "metadata" (dict "labels" (include "c5c3.labels" $ | fromYaml))) | toYaml }}
{{- end }}
{{- end }}
