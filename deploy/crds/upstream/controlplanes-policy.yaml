# Rejects an unknown key in the parts of a ControlPlane that grant access. Without this policy, an entry with
# `clusterRef` for `targetClusterRef` would assign the namespace on the management cluster.
#
# The CRD cannot do this. It can only drop such a key, which grants the same, and its rules do not see the key. So it
# keeps the key for this policy. A stored entry may stay as it is, so that it does not block other edits.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: controlplanes.c5c3.io
spec:
  failurePolicy: Fail
  # The defaults are written out because this block is atomic. Helm 4 would otherwise conflict with an earlier kubectl apply.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [c5c3.io]
        apiVersions: [v1alpha1]
        resources: [controlplanes]
        operations: [CREATE, UPDATE]
        scope: "*"
  matchConditions:
    # This also lets a finalizer be removed in a force-deleted namespace, where every policy that applies would fail.
    - name: spec-has-changed
      expression: oldObject == null || object.spec != oldObject.spec
  # Each variable has its own cost limit, which allows for 2,000 entries.
  variables:
    - name: spec
      expression: dyn(object.spec)
    - name: oldSpec
      expression: "oldObject == null ? dyn({}) : dyn(oldObject.spec)"
    - name: entries
      expression: variables.spec.?namespaceAssignments.orValue([])
    # Each stored entry follows its namespace, because a search that compares whole entries can take a minute.
    - name: stored
      expression: dyn(variables.oldSpec.?namespaceAssignments.orValue([]).map(e, [e['namespace'], e]))
    - name: entryKeys
      expression: >-
        ['namespace', 'targetClusterRef', 'allowedRoles', 'allowedGroups', 'allowedUserDomains', 'allowedProjects',
        'allowCatalogEntries', 'retainProjects', 'projectTags', 'expiresAt', 'quotaClass', 'quotas', 'projectQuotas']
    - name: services
      expression: "['compute', 'volume', 'network']"
    - name: withoutCluster
      expression: >-
        variables.entries.filter(e, has(e.targetClusterRef) && e.targetClusterRef == null &&
        !([e['namespace'], e] in variables.stored))
    # Each of the next six has the new or changed entries with an unknown key at one place.
    - name: inEntry
      expression: >-
        variables.entries.filter(e, e.exists(k, !(k in variables.entryKeys)) &&
        !([e['namespace'], e] in variables.stored))
    - name: inCluster
      expression: >-
        variables.entries.filter(e, e.?targetClusterRef.orValue(null) != null &&
        e.targetClusterRef.exists(k, k != 'name') && !([e['namespace'], e] in variables.stored))
    - name: inGroups
      expression: >-
        variables.entries.filter(e, has(e.allowedGroups) &&
        e.allowedGroups.exists(group, size(group) > (has(group.domainName) ? 2 : 1)) &&
        !([e['namespace'], e] in variables.stored))
    - name: inProjects
      expression: >-
        variables.entries.filter(e, has(e.allowedProjects) &&
        e.allowedProjects.exists(project, size(project) > (has(project.adoptRoles) ? 4 : 3)) && !([e['namespace'], e] in variables.stored))
    - name: inQuotas
      expression: >-
        variables.entries.filter(e, has(e.quotas) && e.quotas.exists(k, !(k in variables.services)) &&
        !([e['namespace'], e] in variables.stored))
    - name: inProjectQuotas
      expression: >-
        variables.entries.filter(e, has(e.projectQuotas) &&
        e.projectQuotas.exists(project, e.projectQuotas[project].exists(k, !(k in variables.services))) &&
        !([e['namespace'], e] in variables.stored))
    - name: classes
      expression: variables.spec.?quotaClasses.orValue({})
    - name: oldClasses
      expression: variables.oldSpec.?quotaClasses.orValue({})
    - name: withoutClass
      expression: >-
        variables.entries.filter(e, has(e.quotaClass) && !(e.quotaClass in variables.classes) &&
        (e.quotaClass in variables.oldClasses || !([e['namespace'], e] in variables.stored)))
    - name: inClasses
      expression: >-
        variables.classes.filter(name, variables.classes[name].exists(k, !(k in variables.services)) &&
        variables.oldClasses[?name] != variables.classes[?name])
    - name: endpoints
      expression: variables.spec.?quotaEndpoints.orValue({})
    - name: endpointKeys
      expression: >-
        variables.endpoints.filter(k, !(k in variables.services) &&
        variables.oldSpec.?quotaEndpoints[?k] != variables.endpoints[?k])
    - name: registrations
      expression: variables.spec.?korc.?serviceRegistrations.orValue({})
    - name: registrationKeys
      expression: >-
        variables.registrations.filter(k, k != 'allowedNamespaces' &&
        variables.oldSpec.?korc.?serviceRegistrations[?k] != variables.registrations[?k])
  validations:
    - expression: size(variables.inEntry) == 0
      message: an entry of spec.namespaceAssignments has an unknown key
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has the unknown keys %s. Allowed: %s'.format([
        variables.inEntry[0]['namespace'], variables.inEntry[0].filter(k, !(k in variables.entryKeys)), variables.entryKeys])
    - expression: size(variables.withoutCluster) == 0
      message: targetClusterRef in spec.namespaceAssignments is empty
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has an empty targetClusterRef. Set its name, or omit it for the management cluster'.format([
        variables.withoutCluster[0]['namespace']])
    - expression: size(variables.inCluster) == 0
      message: targetClusterRef in spec.namespaceAssignments has an unknown key
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has the unknown keys %s in targetClusterRef. Allowed: [name]'.format([
        variables.inCluster[0]['namespace'], variables.inCluster[0].targetClusterRef.filter(k, k != 'name')])
    - expression: size(variables.inGroups) == 0
      message: allowedGroups in spec.namespaceAssignments has an unknown key
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has the unknown keys %s in allowedGroups. Allowed: [name, domainName]'.format([
        variables.inGroups[0]['namespace'],
        variables.inGroups[0].allowedGroups.map(group, group.filter(k, !(k in ['name', 'domainName']))).filter(keys, size(keys) > 0)[0]])
    - expression: size(variables.inProjects) == 0
      message: allowedProjects in spec.namespaceAssignments has an unknown key
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has the unknown keys %s in allowedProjects. Allowed: [name, domainName, id, adoptRoles]'.format([
        variables.inProjects[0]['namespace'],
        variables.inProjects[0].allowedProjects.map(project, project.filter(k, !(k in ['name', 'domainName', 'id', 'adoptRoles']))).filter(keys, size(keys) > 0)[0]])
    - expression: size(variables.inQuotas) == 0
      message: quotas in spec.namespaceAssignments has an unknown key
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has the unknown keys %s in quotas. Allowed: %s'.format([
        variables.inQuotas[0]['namespace'], variables.inQuotas[0].quotas.filter(k, !(k in variables.services)), variables.services])
    - expression: size(variables.inProjectQuotas) == 0
      message: projectQuotas in spec.namespaceAssignments has an unknown key
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has the unknown keys %s in projectQuotas. Allowed for a project: %s'.format([
        variables.inProjectQuotas[0]['namespace'],
        variables.inProjectQuotas[0].projectQuotas.map(project, variables.inProjectQuotas[0].projectQuotas[project].filter(k, !(k in variables.services))).filter(keys, size(keys) > 0)[0],
        variables.services])
    - expression: size(variables.withoutClass) == 0
      message: quotaClass in spec.namespaceAssignments names a class that is not in spec.quotaClasses
      messageExpression: >-
        'spec.namespaceAssignments: the entry for %s has the quotaClass %s, which is not in spec.quotaClasses. Classes: %s'.format([
        variables.withoutClass[0]['namespace'], variables.withoutClass[0].quotaClass, variables.classes.map(name, name)])
    - expression: size(variables.inClasses) == 0
      message: a class in spec.quotaClasses has an unknown key
      messageExpression: >-
        'spec.quotaClasses.%s has the unknown keys %s. Allowed: %s'.format([variables.inClasses[0],
        variables.classes[variables.inClasses[0]].filter(k, !(k in variables.services)), variables.services])
    - expression: size(variables.endpointKeys) == 0
      message: spec.quotaEndpoints has an unknown key
      messageExpression: >-
        'spec.quotaEndpoints has the unknown keys %s. Allowed: %s'.format([variables.endpointKeys, variables.services])
    - expression: size(variables.registrationKeys) == 0
      message: spec.korc.serviceRegistrations has an unknown key
      messageExpression: >-
        'spec.korc.serviceRegistrations has the unknown keys %s. Allowed: [allowedNamespaces]'.format([variables.registrationKeys])
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: controlplanes.c5c3.io
spec:
  policyName: controlplanes.c5c3.io
  validationActions: [Deny]
