# Deleting a plane's namespace deletes K-ORC's objects there, and with them the tenants' users and projects in Keystone. Each of those
# has a claim. The policy is evaluated once for each claim in the namespace, and not at all without one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: plane-namespaces.c5c3.io
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: coordination.k8s.io/v1, kind: Lease}
  # The defaults are written out because this block is atomic.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        operations: [DELETE]
        scope: "*"
  validations:
    # A namespace that is terminating already cannot be saved.
    - expression: has(oldObject.metadata.deletionTimestamp)
      reason: Forbidden
      messageExpression: >-
        'deleting namespace ' + oldObject.metadata.name + ' would delete the users, projects and services of its orders in Keystone, such as those of ' +
        params.spec.?holderIdentity.orValue('the holder of Lease ' + params.metadata.name) +
        '. Delete the orders of its ControlPlane first. To turn this protection off, delete this binding, or set the chart value planes.protectNamespaces to false'
---
# This binding matches no namespace, and stays with the policy when the others go. An API server stops watching Leases for good once no
# bound policy has them as parameters. Until its restart, a policy that is installed again would see no new claim.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: plane-namespaces.c5c3.io
spec:
  policyName: plane-namespaces.c5c3.io
  validationActions: [Audit]
  paramRef: {namespace: default, name: none, parameterNotFoundAction: Allow}
  matchResources:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: DoesNotExist}
    objectSelector: {}
---
# Each served namespace gets a copy of this binding, with its own name in place of my-cloud.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: my-cloud.plane-namespaces.c5c3.io
spec:
  policyName: plane-namespaces.c5c3.io
  validationActions: [Deny]
  paramRef:
    namespace: my-cloud
    selector:
      matchExpressions:
        - {key: c5c3.io/claims, operator: Exists}
    parameterNotFoundAction: Allow
  matchResources:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: my-cloud
    objectSelector: {}
