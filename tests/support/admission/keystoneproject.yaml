# Limits are bytes in CobaltCore and code points in a CRD. For metadata.name, which is ASCII, that is the same; for projectName
# CobaltCore's bound is a CRD bound too, so multi-byte names count by character in both.
plural: keystoneprojects
base: &base
  apiVersion: c5c3.io/v1alpha1
  kind: KeystoneProject
  metadata: {name: reporting}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}

create:
  - {case: the base, admitted: true, reads: {spec.projectName: null, spec.deletionPolicy: null, spec.existing: null}}
  # What stays, and what exists
  - {case: a retained project with a description, set: {spec.deletionPolicy: Retain, spec.description: The web shop}, admitted: true}
  - {case: a deletion policy that is none, set: {spec.deletionPolicy: Orphan}, refused: Unsupported value, field: spec.deletionPolicy}
  - {case: an empty description, set: {spec.description: ""}, refused: at least 1 chars long, field: spec.description}
  - {case: a description of 256 characters, set: {spec.description: !times [256, a]}, refused: Too long, field: spec.description}
  - {case: an existing project in another domain, set: {spec.existing: true, spec.domainName: corp}, admitted: true}
  - {case: a domain for a new project, set: {spec.domainName: corp}, refused: "domainName needs existing: true", field: spec.domainName}
  - {case: a domain with existing false, set: {spec.existing: false, spec.domainName: corp}, refused: "domainName needs existing: true", field: spec.domainName}
  - {case: an empty domain, set: {spec.existing: true, spec.domainName: ""}, refused: at least 1 chars, field: spec.domainName}
  - {case: a domain of 65 bytes, set: {spec.existing: true, spec.domainName: !times [65, a]}, refused: Too long, field: spec.domainName}
  - {case: a domain that ends in a blank, set: {spec.existing: true, spec.domainName: "corp "}, refused: should match, field: spec.domainName}
  - {case: a description for an existing project, set: {spec.existing: true, spec.description: Books}, refused: description is not allowed with existing, field: spec.description}
  - {case: a description with existing false, set: {spec.existing: false, spec.description: Books}, admitted: true}
  # projectName
  - {case: a comma in the project name, set: {spec.projectName: "a,b"}, refused: should match, field: spec.projectName}
  - {case: an empty project name, set: {spec.projectName: ""}, refused: at least 1 chars long, field: spec.projectName}
  - {case: a project name of 256 bytes, set: {spec.projectName: !times [256, a]}, refused: Too long, field: spec.projectName}
  - {case: a project name of 255 bytes, set: {spec.projectName: !times [255, a]}, admitted: true}
  - {case: a project name of 255 characters in 510 bytes, set: {spec.projectName: !times [255, é]}, admitted: true}
  - {case: a project name of 256 characters in 512 bytes, set: {spec.projectName: !times [256, é]}, refused: Too long, field: spec.projectName}
  - {case: a project name with blanks and capitals, set: {spec.projectName: Ünïcode Project 1}, admitted: true}
  - {case: a project name that is no string, set: {spec.projectName: 7}, refused: must be of type string, field: spec.projectName}
  # metadata.name
  - {case: a name of 63 bytes, set: {metadata.name: !times [63, a]}, admitted: true, reads: {spec.projectName: null}}
  - {case: a name of 64 bytes, set: {metadata.name: !times [64, a]}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  - {case: a name of 64 bytes with a project name, set: {metadata.name: !times [64, a], spec.projectName: short}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  # The API server itself cuts the prefix so that a generated name ends at 63.
  - {case: a generated name from a long prefix, unset: [metadata.name], set: {metadata.generateName: !times [64, a]}, admitted: true}
  # controlPlaneRef
  - {case: no reference, unset: [spec.controlPlaneRef], refused: Required value, field: spec.controlPlaneRef}
  - {case: a reference without a name, unset: [spec.controlPlaneRef.name], refused: Required value, field: spec.controlPlaneRef.name}
  - {case: a reference with an empty name, set: {spec.controlPlaneRef.name: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.name}
  - {case: a reference name of 253 bytes, set: {spec.controlPlaneRef.name: !times [253, a]}, admitted: true}
  - {case: a reference name of 254 bytes, set: {spec.controlPlaneRef.name: !times [254, a]}, refused: Too long, field: spec.controlPlaneRef.name}
  - {case: a reference namespace that is no label, set: {spec.controlPlaneRef.namespace: Bad_NS}, refused: should match, field: spec.controlPlaneRef.namespace}
  - {case: an empty reference namespace, set: {spec.controlPlaneRef.namespace: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.namespace}
  - {case: a reference namespace of 64 bytes, set: {spec.controlPlaneRef.namespace: !times [64, a]}, refused: Too long, field: spec.controlPlaneRef.namespace}
  - {case: a reference namespace of 63 bytes, set: {spec.controlPlaneRef.namespace: !times [63, a]}, admitted: true}
  - {case: a reference without a namespace, unset: [spec.controlPlaneRef.namespace], admitted: true}
  - {case: no spec, unset: [spec], refused: Required value, field: spec}

update:
  - {case: nothing changed, admitted: true}
  - {case: existing and a domain added, set: {spec.existing: true, spec.domainName: corp}, admitted: true}
  - {case: existing removed, stored: {spec.existing: true}, unset: [spec.existing], admitted: true}
  - {case: Retain taken back, stored: {spec.deletionPolicy: Retain}, set: {spec.deletionPolicy: Delete}, admitted: true}
  - {case: another description, stored: {spec.description: first}, set: {spec.description: second}, admitted: true}
  - {case: a label, set: {metadata.labels: {a: b}}, admitted: true}
  - {case: a finalizer, set: {metadata.finalizers: [c5c3.io/keystoneproject-teardown]}, admitted: true}
  - {case: another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the KeystoneProject to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the KeystoneProject to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  # Spelling out the order's own namespace keeps the meaning but changes the declared value.
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: corpus}, refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: the effective project name materialised, set: {spec.projectName: reporting}, admitted: true}
  - {case: the effective project name left to the default again, stored: {spec.projectName: reporting}, unset: [spec.projectName], admitted: true}
  - {case: another project name where none was, set: {spec.projectName: other}, refused: projectName is immutable; delete and re-create the KeystoneProject to rename its project, field: spec.projectName}
  - {case: another project name, stored: {spec.projectName: first}, set: {spec.projectName: second}, refused: projectName is immutable, field: spec.projectName}
  - {case: another project name by case alone, set: {spec.projectName: Reporting}, refused: projectName is immutable, field: spec.projectName}
  - {case: a project name removed, stored: {spec.projectName: first}, unset: [spec.projectName], refused: projectName is immutable, field: spec.projectName}
  - {case: a comma added to the project name, set: {spec.projectName: "a,b"}, refused: should match, field: spec.projectName}

status:
  - {case: all of it, admitted: true, set: {status: &status {observedGeneration: 1, projectID: 0123456789abcdef, projectName: reporting, domainName: Default, conditions: [{type: Ready, status: "True", reason: AllReady, message: "", observedGeneration: 1, lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, reads: {status.projectID: 0123456789abcdef, status.conditions.0.reason: AllReady}}
  - {case: spec left alone, admitted: true, set: {status: *status, spec.projectName: other}, reads: {spec.projectName: null}}
  - {case: a status word that is none, set: {status: *status, status.conditions.0.status: Maybe}, refused: Unsupported value, field: "status.conditions[0].status"}
  - {case: a reason that is no word, set: {status: *status, status.conditions.0.reason: two words}, refused: should match, field: "status.conditions[0].reason"}
  - {case: an empty reason, set: {status: *status, status.conditions.0.reason: ""}, refused: at least 1 chars long, field: "status.conditions[0].reason"}
  - {case: a reason of 1025 bytes, set: {status: *status, status.conditions.0.reason: !times [1025, a]}, refused: Too long, field: "status.conditions[0].reason"}
  - {case: a message of 32769 bytes, set: {status: *status, status.conditions.0.message: !times [32769, a]}, refused: Too long, field: "status.conditions[0].message"}
  - {case: a message of 32768 bytes, set: {status: *status, status.conditions.0.message: !times [32768, a]}, admitted: true}
  - {case: no message, set: {status: *status}, unset: [status.conditions.0.message], refused: Required value, field: "status.conditions[0].message"}
  - {case: no transition time, set: {status: *status}, unset: [status.conditions.0.lastTransitionTime], refused: Required value, field: "status.conditions[0].lastTransitionTime"}
  - {case: a transition time that is none, set: {status: *status, status.conditions.0.lastTransitionTime: today}, refused: must be of type date-time, field: "status.conditions[0].lastTransitionTime"}
  - {case: a generation below zero, set: {status: *status, status.conditions.0.observedGeneration: -1}, refused: greater than or equal to 0, field: "status.conditions[0].observedGeneration"}
  - {case: a type that is no name, set: {status: *status, status.conditions.0.type: "-"}, refused: should match, field: "status.conditions[0].type"}
  - {case: two conditions of one type, set: {status: *status, status.conditions.1: {type: Ready, status: "False", reason: NotAllReady, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}}, refused: Duplicate value, field: "status.conditions[1]"}
  - {case: a project id of 1025 bytes, set: {status: *status, status.projectID: !times [1025, a]}, refused: Too long, field: status.projectID}
  - {case: a project name of 256 bytes, set: {status: *status, status.projectName: !times [256, a]}, refused: Too long, field: status.projectName}
  - {case: a domain name of 256 bytes, set: {status: *status, status.domainName: !times [256, a]}, refused: Too long, field: status.domainName}
