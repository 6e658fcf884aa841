# Makes the effective namespace of a KeystoneService's plane immutable. Adding or removing an explicit reference to the object's own
# namespace is allowed. The CRD cannot hold this rule, because its CEL has no access to metadata.namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: keystoneservices.c5c3.io
spec:
  # The expression cannot fail, because the CRD requires controlPlaneRef. The only error is a force-deleted namespace, in which the
  # operator must still be able to remove its finalizer.
  failurePolicy: Ignore
  # The defaults are written out because this block is atomic. Helm 4 would otherwise conflict with an earlier kubectl apply.
  matchConstraints:
    matchPolicy: Equivalent
    # This matches every namespace that exists. With an empty selector, the policy would reject updates in a force-deleted one.
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: Exists}
    objectSelector: {}
    resourceRules:
      - apiGroups: [c5c3.io]
        apiVersions: [v1alpha1]
        resources: [keystoneservices]
        operations: [UPDATE]
        scope: "*"
  validations:
    - expression: >-
        (has(object.spec.controlPlaneRef.namespace) ? object.spec.controlPlaneRef.namespace : request.namespace) ==
        (has(oldObject.spec.controlPlaneRef.namespace) ? oldObject.spec.controlPlaneRef.namespace : request.namespace)
      message: controlPlaneRef.namespace is immutable; delete and re-create the KeystoneService to move it to another ControlPlane
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: keystoneservices.c5c3.io
spec:
  policyName: keystoneservices.c5c3.io
  validationActions: [Deny]
