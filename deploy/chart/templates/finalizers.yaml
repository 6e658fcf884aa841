{{- /* Turns the warning of crds/finalizers-policy.yaml into a denial. Unlike the policy, a rollback or an uninstall removes it. */}}
{{- if .Values.protectFinalizers }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: c5c3-orders.finalizers.c5c3.io
  labels:
    {{- include "c5c3.labels" . | nindent 4 }}
spec:
  policyName: finalizers.c5c3.io
  validationActions: [Deny]
{{- end }}
