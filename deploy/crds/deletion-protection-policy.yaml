# Denies the deletion of an order that has the annotation c5c3.io/deletion-protection. This prevents a mistake, and is not a
# security boundary: anyone who may edit an order can remove the annotation. Deleting a CRD deletes its objects without admission,
# so this policy cannot prevent that.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: deletion-protection.c5c3.io
spec:
  # An error in this policy must not block every deletion.
  failurePolicy: Ignore
  # The defaults are written out because this block is atomic.
  matchConstraints:
    matchPolicy: Equivalent
    # This matches every namespace that exists. With an empty selector, the policy would reject deletions in a force-deleted one.
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: Exists}
    objectSelector: {}
    resourceRules:
      - apiGroups: [c5c3.io]
        apiVersions: [v1alpha1]
        resources:
          - keystoneapplicationcredentials
          - keystonecatalogentries
          - keystoneprojects
          - keystoneroleassignments
          - keystoneservices
          - keystoneusers
          - mariadbdatabases
          - rabbitmqvhosts
        operations: [DELETE]
        scope: "*"
  matchConditions:
    # Every value but "false" protects the order, so that a typo cannot turn the protection off.
    - name: is-protected
      expression: oldObject.metadata.?annotations[?'c5c3.io/deletion-protection'].orValue('false') != 'false'
    # A deletion cannot be canceled, so a denial would wrongly suggest that a terminating order is safe.
    - name: is-not-deleted
      expression: "!has(oldObject.metadata.deletionTimestamp)"
  validations:
    # A tenant must not be able to block the deletion of its namespace. Match conditions cannot read namespaceObject.
    - expression: has(namespaceObject.metadata.deletionTimestamp)
      reason: Forbidden
      # The name comes from oldObject, because a request that deletes a collection has no name.
      messageExpression: >-
        request.kind.kind + ' ' + oldObject.metadata.name + ' is protected from deletion. To delete it, first remove the' +
        ' annotation c5c3.io/deletion-protection from its manifest and apply that, or run: kubectl -n ' + request.namespace +
        ' annotate ' + request.resource.resource + '.c5c3.io/' + oldObject.metadata.name + ' c5c3.io/deletion-protection-'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: deletion-protection.c5c3.io
spec:
  policyName: deletion-protection.c5c3.io
  validationActions: [Deny]
