{{- if and .Values.leaderElection.enabled .Values.leaderElection.flowSchema.enabled }}
# Without it the watcher's Lease shares a queue with the workers' requests, and an overloaded API server lets the Lease expire.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: c5c3-orders-leader-election
  labels:
    {{- include "c5c3.labels" . | nindent 4 }}
spec:
  matchingPrecedence: 200
  priorityLevelConfiguration:
    name: {{ .Values.leaderElection.flowSchema.priorityLevel | quote }}
  distinguisherMethod:
    type: ByUser
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: {{ .Values.serviceAccount.name | quote }}
            namespace: {{ .Release.Namespace | quote }}
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          namespaces: [{{ .Release.Namespace | quote }}]
          verbs: [get, create, update]
{{- end }}
