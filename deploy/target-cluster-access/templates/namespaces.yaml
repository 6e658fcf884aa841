{{- /* A deleted namespace has no RoleBinding, so every request in it is denied. The operator needs this cluster-wide role to
distinguish that from a missing permission. */}}
{{- with include "access.namespaces" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-operator-namespaces
  labels:
    {{- include "access.labels" $ | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: {{ splitList "," . | toJson }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: c5c3-operator-namespaces
  labels:
    {{- include "access.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: c5c3-operator-namespaces
subjects:
  - kind: ServiceAccount
    name: {{ $.Values.serviceAccount.name | quote }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
