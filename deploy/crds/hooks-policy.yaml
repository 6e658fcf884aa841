# Warns when an order becomes a Helm or Argo CD hook. Both tools delete a hook before they run it again, which tears the order
# down, and Helm leaves a hook behind at uninstall. A CredentialRotation has no teardown, so it can be a hook.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hooks.c5c3.io
spec:
  failurePolicy: Ignore
  # The defaults are written out because this block is atomic.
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
        resources:
          - keystoneapplicationcredentials
          - keystonecatalogentries
          - keystoneprojects
          - keystoneroleassignments
          - keystoneservices
          - keystoneusers
          - mariadbdatabases
          - rabbitmqvhosts
        operations: [CREATE, UPDATE]
        scope: "*"
  variables:
    - name: annotations
      expression: object.metadata.?annotations.orValue({})
    - name: previous
      expression: "oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})"
    - name: gained
      expression: >-
        ['helm.sh/hook', 'argocd.argoproj.io/hook'].filter(key, key in variables.annotations &&
        !(key in variables.previous && variables.previous[key] == variables.annotations[key]))
  validations:
    - expression: size(variables.gained) == 0
      messageExpression: >-
        request.kind.kind + ' ' + object.metadata.name + ' has the annotation ' + variables.gained[0] +
        '. A hook is deleted before it runs again, which revokes its credentials and can delete its data, and a hook can outlive' +
        ' its release. Make the order an ordinary resource (see docs/how-to/deployment-tools.md#helm)'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hooks.c5c3.io
spec:
  policyName: hooks.c5c3.io
  validationActions: [Warn]
