# K-ORC's envelope, as the hand-written RoleAssignment of the local stack has it.
plural: roleassignments
base:
  apiVersion: openstack.k-orc.cloud/v1alpha1
  kind: RoleAssignment
  metadata: {name: reader-on-reporting}
  spec:
    cloudCredentialsRef: {secretName: cp-admin-password-cloud, cloudName: admin}
    resource: {roleRef: role, userRef: user, projectRef: project}

create:
  - {case: the base, admitted: true, reads: {spec.managementPolicy: managed}}
  - {case: a group on a domain, set: {spec.resource: {roleRef: r, groupRef: g, domainRef: d}}, admitted: true}
  - {case: an import, unset: [spec.resource], set: {spec.managementPolicy: unmanaged, spec.import: {filter: {roleRef: r, userRef: u}}}, admitted: true}
  - {case: detached on deletion, set: {spec.managedOptions: {onDelete: detach}}, admitted: true}
  - {case: no credentials, unset: [spec.cloudCredentialsRef], refused: Required value, field: spec.cloudCredentialsRef}
  - {case: managed without a resource, unset: [spec.resource], refused: resource must be specified when policy is managed, field: spec}
  - {case: managed with an import, set: {spec.import: {filter: {roleRef: r}}}, refused: import may not be specified when policy is managed, field: spec}
  - {case: unmanaged with a resource, set: {spec.managementPolicy: unmanaged, spec.import: {filter: {roleRef: r}}}, refused: resource may not be specified when policy is unmanaged, field: spec}
  - {case: unmanaged without an import, unset: [spec.resource], set: {spec.managementPolicy: unmanaged}, refused: import must be specified when policy is unmanaged, field: spec}
  - {case: unmanaged with options of a managed one, unset: [spec.resource], set: {spec.managementPolicy: unmanaged, spec.import: {filter: {roleRef: r}}, spec.managedOptions: {}}, refused: managedOptions may only be provided when policy is managed, field: spec}
  - {case: an import with an id beside its filter, unset: [spec.resource], set: {spec.managementPolicy: unmanaged, spec.import: {id: 6ba7b810-9dad-11d1-80b4-00c04fd430c8, filter: {roleRef: r}}}, admitted: true, reads: {spec.import.id: null}}
  - {case: an import by an id alone, unset: [spec.resource], set: {spec.managementPolicy: unmanaged, spec.import: {id: 6ba7b810-9dad-11d1-80b4-00c04fd430c8}}, refused: should have at least 1 properties, field: spec.import}
  - {case: an import by nothing, unset: [spec.resource], set: {spec.managementPolicy: unmanaged, spec.import: {}}, refused: should have at least 1 properties, field: spec.import}
  - {case: no actor, unset: [spec.resource.userRef], refused: exactly one of userRef or groupRef is required, field: spec.resource}
  - {case: two actors, set: {spec.resource.groupRef: g}, refused: exactly one of userRef or groupRef is required, field: spec.resource}
  - {case: no scope, unset: [spec.resource.projectRef], refused: exactly one of projectRef or domainRef is required, field: spec.resource}
  - {case: two scopes, set: {spec.resource.domainRef: d}, refused: exactly one of projectRef or domainRef is required, field: spec.resource}
  - {case: no role, unset: [spec.resource.roleRef], refused: Required value, field: spec.resource.roleRef}

update:
  - {case: another project, set: {spec.resource.projectRef: other}, refused: resource is immutable, field: spec.resource}
  - {case: another policy, set: {spec.managementPolicy: unmanaged, spec.import: {filter: {roleRef: r}}}, unset: [spec.resource], refused: managementPolicy is immutable, field: spec.managementPolicy}
  - {case: other credentials, set: {spec.cloudCredentialsRef.cloudName: other}, admitted: true}
