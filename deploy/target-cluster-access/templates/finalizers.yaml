{{- /* Turns the warning of crds/finalizers-policy.yaml into a denial. Unlike the policy, a rollback or an uninstall removes it. */}}
{{- if .Values.protectFinalizers }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: target-cluster-access.finalizers.c5c3.io
  labels:
    {{- include "access.labels" . | nindent 4 }}
spec:
  policyName: finalizers.c5c3.io
  validationActions: [Deny]
{{- end }}
