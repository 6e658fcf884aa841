plural: keystoneusers
shared: [secret-metadata.yaml]
base:
  apiVersion: c5c3.io/v1alpha1
  kind: KeystoneUser
  metadata: {name: reporting}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}

create:
  - {case: the base, admitted: true, reads: {spec.passwordGeneration: 1, spec.rotation: {interval: 720h}, spec.userName: null}}
  # userName
  - {case: a comma in the user name, set: {spec.userName: "a,b"}, refused: should match, field: spec.userName}
  - {case: an empty user name, set: {spec.userName: ""}, refused: at least 1 chars long, field: spec.userName}
  - {case: a user name of 256 bytes, set: {spec.userName: !times [256, a]}, refused: Too long, field: spec.userName}
  - {case: a user name of 255 bytes, set: {spec.userName: !times [255, a]}, admitted: true}
  - {case: a user name of 255 characters in 510 bytes, set: {spec.userName: !times [255, é]}, admitted: true}
  - {case: a user name of 256 characters in 512 bytes, set: {spec.userName: !times [256, é]}, refused: Too long, field: spec.userName}
  - {case: a user name with blanks and capitals, set: {spec.userName: Ünïcode User 1}, admitted: true}
  - {case: a user name that is no string, set: {spec.userName: 7}, refused: must be of type string, field: spec.userName}
  # metadata.name
  - {case: a name of 63 bytes, set: {metadata.name: !times [63, a]}, admitted: true, reads: {spec.userName: null}}
  - {case: a name of 64 bytes, set: {metadata.name: !times [64, a]}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  - {case: a name of 64 bytes with a user name, set: {metadata.name: !times [64, a], spec.userName: short}, refused: metadata.name must be at most 63 bytes, field: <nil>}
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
  # Generation
  - {case: a generation of zero, set: {spec.passwordGeneration: 0}, refused: greater than or equal to 1, field: spec.passwordGeneration}
  - {case: a generation of two, set: {spec.passwordGeneration: 2}, admitted: true}
  - {case: the highest generation, set: {spec.passwordGeneration: 1000000000}, admitted: true}
  - {case: a generation above it, set: {spec.passwordGeneration: 1000000001}, refused: passwordGeneration is at most 1000000000, field: spec.passwordGeneration}
  # Rotation
  - {case: rotation off, set: {spec.rotation.interval: 0s}, admitted: true}
  - {case: an interval of 30 seconds, set: {spec.rotation: {interval: 30s}}, refused: rotation.interval is 0s or at least 1m, field: spec.rotation.interval}
  - {case: an interval as Go writes it, set: {spec.rotation.interval: 720h0m0s}, admitted: true, reads: {spec.rotation.interval: 720h0m0s}}
  - {case: an interval of 59 seconds, set: {spec.rotation: {interval: 59s}}, refused: rotation.interval is 0s or at least 1m, field: spec.rotation.interval}
  - {case: an interval of a minute, set: {spec.rotation: {interval: 1m}}, admitted: true}
  - {case: an interval below zero, set: {spec.rotation: {interval: -1h}}, refused: rotation.interval is 0s or at least 1m, field: spec.rotation.interval}
  - {case: an interval of ten years, set: {spec.rotation.interval: 87600h}, admitted: true}
  - {case: an interval of more than ten years, set: {spec.rotation.interval: 87600h1s}, refused: rotation.interval is at most 87600h, field: spec.rotation.interval}
  - {case: an interval that is no duration, set: {spec.rotation.interval: monthly}, refused: "rotation.interval is not a valid duration; use hours: 720h", field: spec.rotation.interval}
  - {case: an interval in days, set: {spec.rotation.interval: 30d}, refused: "use hours: 720h", field: spec.rotation.interval}
  - {case: an interval in several units, set: {spec.rotation.interval: 1h30m0.5s}, admitted: true}
  - {case: an interval that overflows, set: {spec.rotation.interval: 9999999999h}, refused: rotation.interval is not a valid duration, field: spec.rotation.interval}
  - {case: an interval of 65 bytes, set: {spec.rotation.interval: !times [65, "1"]}, refused: Too long, field: spec.rotation.interval}
  # secret
  - {case: every format, set: {spec.secret: &secret {cloudName: "my cloud", formats: [Env, CloudConf], caFile: /etc/ca}}, admitted: true, reads: {spec.secret: *secret}}
  - {case: a format twice, set: {spec.secret: {formats: [Env, Env]}}, refused: Duplicate value, field: "spec.secret.formats[1]"}
  - {case: the format of a database, set: {spec.secret: {formats: [URL]}}, refused: Unsupported value, field: "spec.secret.formats[0]"}
  - {case: an empty cloud name, set: {spec.secret: {cloudName: ""}}, refused: at least 1 chars long, field: spec.secret.cloudName}
  - {case: a cloud name of 256 bytes, set: {spec.secret: {cloudName: !times [256, a]}}, refused: Too long, field: spec.secret.cloudName}
  - {case: a relative path of the CA file, set: {spec.secret: {caFile: certs/ca}}, refused: should match, field: spec.secret.caFile}
  - {case: a line break in the path of the CA file, set: {spec.secret: {caFile: "/a\nb"}}, refused: should match, field: spec.secret.caFile}
  - {case: a path of 1025 bytes, set: {spec.secret: {caFile: !times [1024, a, /]}}, refused: Too long, field: spec.secret.caFile}
  - {case: a login's project without a name, set: {spec.secret: {projectRef: {}}}, refused: Required value, field: spec.secret.projectRef.name}
  - {case: an empty name of the login's project, set: {spec.secret: {projectRef: {name: ""}}}, refused: at least 1 chars long, field: spec.secret.projectRef.name}
  - {case: a login's project of 254 bytes, set: {spec.secret: {projectRef: {name: !times [254, a]}}}, refused: Too long, field: spec.secret.projectRef.name}

update:
  - {case: nothing changed, admitted: true}
  - {case: a label, set: {metadata.labels: {a: b}}, admitted: true}
  - {case: a finalizer, set: {metadata.finalizers: [c5c3.io/keystoneuser-teardown]}, admitted: true}
  - {case: another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the KeystoneUser to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the KeystoneUser to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  # Spelling out the order's own namespace keeps the meaning but changes the declared value.
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: corpus}, refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: the effective user name materialised, set: {spec.userName: reporting}, admitted: true}
  - {case: the effective user name left to the default again, stored: {spec.userName: reporting}, unset: [spec.userName], admitted: true}
  - {case: another user name where none was, set: {spec.userName: other}, refused: userName is immutable; delete and re-create the KeystoneUser to rename its user, field: spec.userName}
  - {case: another user name, stored: {spec.userName: first}, set: {spec.userName: second}, refused: userName is immutable, field: spec.userName}
  - {case: another user name by case alone, set: {spec.userName: Reporting}, refused: userName is immutable, field: spec.userName}
  - {case: a user name removed, stored: {spec.userName: first}, unset: [spec.userName], refused: userName is immutable, field: spec.userName}
  - {case: a comma added to the user name, set: {spec.userName: "a,b"}, refused: should match, field: spec.userName}
  - {case: a higher generation, set: {spec.passwordGeneration: 2}, admitted: true}
  - {case: a lower generation, stored: {spec.passwordGeneration: 2}, set: {spec.passwordGeneration: 1}, admitted: true}
  - {case: the largest integer, set: {spec.passwordGeneration: 9223372036854775807}, refused: is at most 1000000000, field: spec.passwordGeneration}
  - {case: the generation left to the default again, stored: {spec.passwordGeneration: 2}, unset: [spec.passwordGeneration], admitted: true, reads: {spec.passwordGeneration: 1}}
  - {case: another schedule, set: {spec.rotation.interval: 48h}, admitted: true}

status:
  - {case: all of it, admitted: true, set: {status: &status {observedGeneration: 1, userID: a, passwordGeneration: 2, lastPasswordRotation: "2026-01-01T00:00:00Z", nextPasswordRotation: "2026-01-31T00:00:00Z", secretName: x, secretKeys: [clouds.yaml, password], conditions: [{type: UserReady, status: "True", reason: UserProvisioned, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, reads: {status: *status}}
  - {case: a user id of 1025 bytes, set: {status.userID: !times [1025, a]}, refused: Too long, field: status.userID}
  - {case: two conditions of one type, set: {status.conditions: !numbered [2, {type: Ready, status: "True", reason: A, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}, refused: Duplicate value, field: "status.conditions[1]"}
