plural: keystoneapplicationcredentials
shared: [secret-metadata.yaml]
base:
  apiVersion: c5c3.io/v1alpha1
  kind: KeystoneApplicationCredential
  metadata: {name: reader-on-reporting}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}
    userRef: {name: reader}
    projectRef: {name: reporting}

create:
  - {case: the base, admitted: true, reads: {spec.credentialGeneration: 1, spec.rotation.interval: 720h, spec.rotation.gracePeriod: 24h}}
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
  - {case: no userRef, unset: [spec.userRef], refused: Required value, field: spec.userRef}
  - {case: a userRef without a name, unset: [spec.userRef.name], refused: Required value, field: spec.userRef.name}
  - {case: a userRef with an empty name, set: {spec.userRef.name: ""}, refused: at least 1 chars long, field: spec.userRef.name}
  - {case: a userRef of 64 bytes, set: {spec.userRef.name: !times [64, a]}, refused: Too long, field: spec.userRef.name}
  - {case: a userRef of 63 bytes, set: {spec.userRef.name: !times [63, a]}, admitted: true}
  - {case: no projectRef, unset: [spec.projectRef], refused: Required value, field: spec.projectRef}
  - {case: a projectRef without a name, unset: [spec.projectRef.name], refused: Required value, field: spec.projectRef.name}
  - {case: a projectRef with an empty name, set: {spec.projectRef.name: ""}, refused: at least 1 chars long, field: spec.projectRef.name}
  - {case: a projectRef of 64 bytes, set: {spec.projectRef.name: !times [64, a]}, refused: Too long, field: spec.projectRef.name}
  - {case: a projectRef of 63 bytes, set: {spec.projectRef.name: !times [63, a]}, admitted: true}
  # Generation
  - {case: a generation of zero, set: {spec.credentialGeneration: 0}, refused: greater than or equal to 1, field: spec.credentialGeneration}
  - {case: a generation of two, set: {spec.credentialGeneration: 2}, admitted: true}
  - {case: the highest generation, set: {spec.credentialGeneration: 1000000000}, admitted: true}
  - {case: a generation above it, set: {spec.credentialGeneration: 1000000001}, refused: credentialGeneration is at most 1000000000, field: spec.credentialGeneration}
  # Rotation
  - {case: an interval of 30 seconds, set: {spec.rotation: {interval: 30s, gracePeriod: 0s}}, refused: rotation.interval is 0s or at least 1m, field: spec.rotation.interval}
  - {case: an interval as Go writes it, set: {spec.rotation.interval: 720h0m0s}, admitted: true, reads: {spec.rotation.interval: 720h0m0s}}
  - {case: rotation off, set: {spec.rotation.interval: 0s}, admitted: true, reads: {spec.rotation.gracePeriod: 24h}}
  - {case: an interval of 59 seconds, set: {spec.rotation: {interval: 59s, gracePeriod: 1s}}, refused: rotation.interval is 0s or at least 1m, field: spec.rotation.interval}
  - {case: an interval of a minute, set: {spec.rotation: {interval: 1m, gracePeriod: 59s}}, admitted: true}
  - {case: an interval below zero, set: {spec.rotation: {interval: -1h, gracePeriod: 0s}}, refused: rotation.interval is 0s or at least 1m, field: spec.rotation.interval}
  - {case: an interval of ten years, set: {spec.rotation.interval: 87600h}, admitted: true}
  - {case: an interval of more than ten years, set: {spec.rotation.interval: 87600h1s}, refused: rotation.interval is at most 87600h, field: spec.rotation.interval}
  - {case: an interval that is no duration, set: {spec.rotation.interval: monthly}, refused: "rotation.interval is not a valid duration; use hours: 720h", field: spec.rotation.interval}
  - {case: an interval in days, set: {spec.rotation.interval: 30d}, refused: "use hours: 720h", field: spec.rotation.interval}
  - {case: an interval in several units, set: {spec.rotation.interval: 1h30m0.5s, spec.rotation.gracePeriod: 1h}, admitted: true}
  - {case: an interval that overflows, set: {spec.rotation.interval: 9999999999h}, refused: rotation.interval is not a valid duration, field: spec.rotation.interval}
  - {case: an interval of 65 bytes, set: {spec.rotation.interval: !times [65, "1"]}, refused: Too long, field: spec.rotation.interval}
  - {case: a grace period below zero, set: {spec.rotation.gracePeriod: -1s}, refused: rotation.gracePeriod is not negative, field: spec.rotation.gracePeriod}
  - {case: a grace period of zero, set: {spec.rotation.gracePeriod: 0s}, admitted: true}
  - {case: a grace period that is no duration, set: {spec.rotation.gracePeriod: a day}, refused: "rotation.gracePeriod is not a valid duration; use hours: 24h", field: spec.rotation.gracePeriod}
  - {case: a grace period of 65 bytes, set: {spec.rotation.gracePeriod: !times [65, "1"]}, refused: Too long, field: spec.rotation.gracePeriod}
  - {case: a grace period as long as the interval, set: {spec.rotation: {interval: 24h}}, refused: set gracePeriod too, field: spec.rotation}
  - {case: a grace period longer than the interval, set: {spec.rotation: {interval: 1h, gracePeriod: 61m}}, refused: rotation.gracePeriod must be shorter than rotation.interval, field: spec.rotation}
  # roles and accessRules
  - {case: roles and a rule, set: {spec.roles: [reader], spec.accessRules: [&rule {service: compute, method: GET, path: "/v2.1/servers/**"}]}, admitted: true, reads: {spec.roles: [reader], spec.accessRules: [*rule]}}
  - {case: an empty list of roles, set: {spec.roles: []}, refused: at least 1 items, field: spec.roles}
  - {case: a role twice, set: {spec.roles: [reader, reader]}, refused: Duplicate value, field: "spec.roles[1]"}
  - {case: a role of 65 bytes, set: {spec.roles: [!times [65, a]]}, refused: Too long, field: "spec.roles[0]"}
  - {case: an empty list of rules, set: {spec.accessRules: []}, refused: at least 1 items, field: spec.accessRules}
  - {case: a rule twice in other letters, set: {spec.accessRules: [*rule, {<<: *rule, path: "/v2.1/Servers/**"}]}, refused: accessRules contains a duplicate rule, field: spec.accessRules}
  - {case: a rule without a path, set: {spec.accessRules: [{service: compute, method: GET}]}, refused: Required value, field: "spec.accessRules[0].path"}
  - {case: an empty role, set: {spec.roles: [""]}, refused: at least 1 chars, field: "spec.roles[0]"}
  - {case: a rule without a service, set: {spec.accessRules: [{method: GET, path: /}]}, refused: Required value, field: "spec.accessRules[0].service"}
  - {case: a rule without a method, set: {spec.accessRules: [{service: compute, path: /}]}, refused: Required value, field: "spec.accessRules[0].method"}
  - {case: a service type of 256 bytes, set: {spec.accessRules: [{<<: *rule, service: !times [256, a]}]}, refused: Too long, field: "spec.accessRules[0].service"}
  - {case: a method of 256 bytes, set: {spec.accessRules: [{<<: *rule, method: !times [256, A]}]}, refused: Too long, field: "spec.accessRules[0].method"}
  - {case: a method that Keystone lacks, set: {spec.accessRules: [{<<: *rule, method: TRACE}]}, refused: Unsupported value, field: "spec.accessRules[0].method"}
  - {case: a service type with a space, set: {spec.accessRules: [{<<: *rule, service: a b}]}, refused: should match, field: "spec.accessRules[0].service"}
  - {case: a relative path in a rule, set: {spec.accessRules: [{<<: *rule, path: servers}]}, refused: should match, field: "spec.accessRules[0].path"}
  - {case: a path of 129 bytes in a rule, set: {spec.accessRules: [{<<: *rule, path: !times [128, a, /]}]}, refused: Too long, field: "spec.accessRules[0].path"}
  # secret
  - {case: every format, set: {spec.secret: &secret {cloudName: "my cloud", formats: [Env, CloudConf], caFile: /etc/ca}}, admitted: true, reads: {spec.secret: *secret}}
  - {case: a format twice, set: {spec.secret: {formats: [Env, Env]}}, refused: Duplicate value, field: "spec.secret.formats[1]"}
  - {case: the format of a database, set: {spec.secret: {formats: [URL]}}, refused: Unsupported value, field: "spec.secret.formats[0]"}
  - {case: an empty cloud name, set: {spec.secret: {cloudName: ""}}, refused: at least 1 chars long, field: spec.secret.cloudName}
  - {case: a cloud name of 256 bytes, set: {spec.secret: {cloudName: !times [256, a]}}, refused: Too long, field: spec.secret.cloudName}
  - {case: a relative path of the CA file, set: {spec.secret: {caFile: certs/ca}}, refused: should match, field: spec.secret.caFile}
  - {case: a line break in the path of the CA file, set: {spec.secret: {caFile: "/a\nb"}}, refused: should match, field: spec.secret.caFile}
  - {case: a path of 1025 bytes, set: {spec.secret: {caFile: !times [1024, a, /]}}, refused: Too long, field: spec.secret.caFile}

update:
  - {case: a label, set: {metadata.labels: {a: b}}, admitted: true}
  - {case: another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the KeystoneApplicationCredential to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the KeystoneApplicationCredential to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: corpus}, refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: another user, set: {spec.userRef.name: other}, refused: userRef is immutable; delete and re-create the KeystoneApplicationCredential to bind another user, field: spec.userRef}
  - {case: another project, set: {spec.projectRef.name: other}, refused: projectRef is immutable; delete and re-create the KeystoneApplicationCredential to bind another project, field: spec.projectRef}
  - {case: a higher generation, set: {spec.credentialGeneration: 2}, admitted: true}
  - {case: a lower generation, stored: {spec.credentialGeneration: 2}, set: {spec.credentialGeneration: 1}, admitted: true}
  - {case: the largest integer, set: {spec.credentialGeneration: 9223372036854775807}, refused: is at most 1000000000, field: spec.credentialGeneration}
  - {case: the generation left to the default again, stored: {spec.credentialGeneration: 2}, unset: [spec.credentialGeneration], admitted: true, reads: {spec.credentialGeneration: 1}}
  - {case: another schedule, set: {spec.rotation: {interval: 48h, gracePeriod: 1h}}, admitted: true}

status:
  - {case: all of it, admitted: true, set: {status: {observedGeneration: 1, credentialID: a, credentialGeneration: 2, credentialExpiresAt: "2026-02-01T00:00:00Z", lastRotation: "2026-01-01T00:00:00Z", nextRotation: "2026-01-31T00:00:00Z", previousCredentialID: b, previousCredentialGeneration: 1, previousCredentialDeleteAt: "2026-01-02T00:00:00Z", secretName: x, secretKeys: [clouds.yaml], conditions: [{type: DeliveryReady, status: "True", reason: Delivered, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, reads: {status.previousCredentialGeneration: 1, status.secretKeys.0: clouds.yaml}}
  - {case: two conditions of one type, set: {status.conditions: !numbered [2, {type: Ready, status: "True", reason: A, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}, refused: Duplicate value, field: "status.conditions[1]"}
