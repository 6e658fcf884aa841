plural: keystoneroleassignments
base:
  apiVersion: c5c3.io/v1alpha1
  kind: KeystoneRoleAssignment
  metadata: {name: reader-on-reporting}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}
    userRef: {name: reader}
    projectRef: {name: reporting}
    role: member

create:
  - {case: the base, admitted: true}
  - {case: no reference, unset: [spec.controlPlaneRef], refused: Required value, field: spec.controlPlaneRef}
  - {case: a reference without a name, unset: [spec.controlPlaneRef.name], refused: Required value, field: spec.controlPlaneRef.name}
  - {case: a reference with an empty name, set: {spec.controlPlaneRef.name: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.name}
  - {case: a reference name of 253 bytes, set: {spec.controlPlaneRef.name: !times [253, a]}, admitted: true}
  - {case: a reference name of 254 bytes, set: {spec.controlPlaneRef.name: !times [254, a]}, refused: Too long, field: spec.controlPlaneRef.name}
  - {case: a reference namespace that is no label, set: {spec.controlPlaneRef.namespace: Bad_NS}, refused: should match, field: spec.controlPlaneRef.namespace}
  - {case: an empty reference namespace, set: {spec.controlPlaneRef.namespace: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.namespace}
  - {case: a reference namespace of 64 bytes, set: {spec.controlPlaneRef.namespace: !times [64, a]}, refused: Too long, field: spec.controlPlaneRef.namespace}
  - {case: a name of 63 bytes, set: {metadata.name: !times [63, a]}, admitted: true}
  - {case: a name of 64 bytes, set: {metadata.name: !times [64, a]}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  - {case: no spec, unset: [spec], refused: Required value, field: spec}
  - {case: no userRef, unset: [spec.userRef], refused: "exactly one of userRef, group and user is required", field: spec}
  - {case: a user and a group, set: {spec.group: {name: developers}}, refused: "exactly one of userRef, group and user is required", field: spec}
  - {case: a group, unset: [spec.userRef], set: {spec.group: {name: "Équipe des livres, Paris", domainName: corp}}, admitted: true}
  - {case: a group without a name, unset: [spec.userRef], set: {spec.group: {domainName: corp}}, refused: Required value, field: spec.group.name}
  - {case: a group that ends with a blank, unset: [spec.userRef], set: {spec.group: {name: "developers "}}, refused: should match, field: spec.group.name}
  - {case: a group of 65 bytes, unset: [spec.userRef], set: {spec.group: {name: !times [65, a]}}, refused: Too long, field: spec.group.name}
  - {case: a group with an empty name, unset: [spec.userRef], set: {spec.group: {name: ""}}, refused: at least 1 chars long, field: spec.group.name}
  - {case: a domain that begins with a blank, unset: [spec.userRef], set: {spec.group: {name: a, domainName: " corp"}}, refused: should match, field: spec.group.domainName}
  - {case: a domain of 65 bytes, unset: [spec.userRef], set: {spec.group: {name: a, domainName: !times [65, a]}}, refused: Too long, field: spec.group.domainName}
  - {case: a group with an empty domain, unset: [spec.userRef], set: {spec.group: {name: developers, domainName: ""}}, refused: at least 1 chars long, field: spec.group.domainName}
  - {case: a person, unset: [spec.userRef], set: {spec.user: {name: "Zoë Example@corp", domainName: corp}}, admitted: true}
  - {case: a user and a person, set: {spec.user: {name: a, domainName: a}}, refused: "exactly one of userRef, group and user is required", field: spec}
  - {case: a person without name, unset: [spec.userRef], set: {spec.user: {domainName: a}}, refused: Required value, field: spec.user.name}
  - {case: a person with an empty name, unset: [spec.userRef], set: {spec.user: {domainName: a, name: ""}}, refused: at least 1 chars long, field: spec.user.name}
  - {case: a person whose name ends with a blank, unset: [spec.userRef], set: {spec.user: {domainName: a, name: "a "}}, refused: should match, field: spec.user.name}
  - {case: a person with a name of 256 bytes, unset: [spec.userRef], set: {spec.user: {domainName: a, name: !times [256, a]}}, refused: Too long, field: spec.user.name}
  - {case: a person without domainName, unset: [spec.userRef], set: {spec.user: {name: a}}, refused: Required value, field: spec.user.domainName}
  - {case: a person with an empty domainName, unset: [spec.userRef], set: {spec.user: {name: a, domainName: ""}}, refused: at least 1 chars long, field: spec.user.domainName}
  - {case: a person whose domainName ends with a blank, unset: [spec.userRef], set: {spec.user: {name: a, domainName: "a "}}, refused: should match, field: spec.user.domainName}
  - {case: a person with a domainName of 65 bytes, unset: [spec.userRef], set: {spec.user: {name: a, domainName: !times [65, a]}}, refused: Too long, field: spec.user.domainName}
  - {case: a userRef without a name, unset: [spec.userRef.name], refused: Required value, field: spec.userRef.name}
  - {case: a userRef with an empty name, set: {spec.userRef.name: ""}, refused: at least 1 chars long, field: spec.userRef.name}
  - {case: a userRef of 64 bytes, set: {spec.userRef.name: !times [64, a]}, refused: Too long, field: spec.userRef.name}
  - {case: a userRef of 63 bytes, set: {spec.userRef.name: !times [63, a]}, admitted: true}
  - {case: no projectRef, unset: [spec.projectRef], refused: Required value, field: spec.projectRef}
  - {case: a projectRef without a name, unset: [spec.projectRef.name], refused: Required value, field: spec.projectRef.name}
  - {case: a projectRef with an empty name, set: {spec.projectRef.name: ""}, refused: at least 1 chars long, field: spec.projectRef.name}
  - {case: a projectRef of 64 bytes, set: {spec.projectRef.name: !times [64, a]}, refused: Too long, field: spec.projectRef.name}
  - {case: a projectRef of 63 bytes, set: {spec.projectRef.name: !times [63, a]}, admitted: true}
  - {case: no role, unset: [spec.role], refused: Required value, field: spec.role}
  - {case: a comma in the role, set: {spec.role: "a,b"}, refused: should match, field: spec.role}
  - {case: an empty role, set: {spec.role: ""}, refused: at least 1 chars long, field: spec.role}
  - {case: a role of 256 bytes, set: {spec.role: !times [256, a]}, refused: Too long, field: spec.role}
  - {case: a role of 255 bytes, set: {spec.role: !times [255, a]}, admitted: true}

update:
  - {case: a label, set: {metadata.labels: {a: b}}, admitted: true}
  - {case: another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the KeystoneRoleAssignment to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the KeystoneRoleAssignment to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: corpus}, refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: another user, set: {spec.userRef.name: other}, refused: userRef is immutable; delete and re-create the KeystoneRoleAssignment to bind another user, field: spec.userRef}
  - {case: a group instead of the user, unset: [spec.userRef], set: {spec.group: {name: developers}}, refused: "userRef, group and user are immutable", field: spec}
  - {case: a user instead of the group, stored: {spec.userRef: null, spec.group: {name: developers}}, unset: [spec.group], set: {spec.userRef: {name: reader}}, refused: "userRef, group and user are immutable", field: spec}
  - {case: another group, stored: {spec.userRef: null, spec.group: {name: developers}}, set: {spec.group.name: admins}, refused: group is immutable, field: spec.group}
  - {case: a domain added, stored: {spec.userRef: null, spec.group: {name: developers}}, set: {spec.group.domainName: corp}, refused: group is immutable, field: spec.group}
  - {case: a person instead of the user, unset: [spec.userRef], set: {spec.user: {name: a, domainName: a}}, refused: "userRef, group and user are immutable", field: spec}
  - {case: another person, stored: {spec.userRef: null, spec.user: {name: a, domainName: a}}, set: {spec.user.name: b}, refused: user is immutable, field: spec.user}
  - {case: another project, set: {spec.projectRef.name: other}, refused: projectRef is immutable; delete and re-create the KeystoneRoleAssignment to bind another project, field: spec.projectRef}
  - {case: another role, set: {spec.role: admin}, refused: role is immutable; delete and re-create the KeystoneRoleAssignment to assign another role, field: spec.role}

status:
  - {case: all of it, admitted: true, set: {status: {observedGeneration: 1, roleID: a, userID: b, projectID: c, conditions: [{type: AssignmentReady, status: Unknown, reason: Pending, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, reads: {status.roleID: a, status.conditions.0.type: AssignmentReady}}
  - {case: two conditions of one type, set: {status.conditions: !numbered [2, {type: Ready, status: "True", reason: A, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}, refused: Duplicate value, field: "status.conditions[1]"}
