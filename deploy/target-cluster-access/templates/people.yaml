{{- /* The roles of deploy/rbac/people.yaml. Their own labels stay, because Kubernetes aggregates by them. */}}
{{- if (dig "create" true (.Values.peopleRoles | default dict)) }}
{{- range .Files.Get "files/people.yaml" | required "the chart has no files/people.yaml: package it anew from deploy/target-cluster-access" | splitList "\n---\n" }}
---
{{ merge (fromYaml .) (dict "metadata" (dict "labels" (include "access.labels" $ | fromYaml))) | toYaml }}
{{- end }}
{{- end }}
