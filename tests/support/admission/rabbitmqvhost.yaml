plural: rabbitmqvhosts
shared: [secret-metadata.yaml]
base:
  apiVersion: c5c3.io/v1alpha1
  kind: RabbitMQVhost
  metadata: {name: jobs}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}

create:
  - {case: the base, admitted: true, reads: {spec.passwordGeneration: 1, spec.deletionPolicy: Retain, spec.rotation.interval: 720h, spec.rotation.gracePeriod: 24h, spec.managementAccess: null}}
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
  # Generation
  - {case: a generation of zero, set: {spec.passwordGeneration: 0}, refused: greater than or equal to 1, field: spec.passwordGeneration}
  - {case: a generation of two, set: {spec.passwordGeneration: 2}, admitted: true}
  - {case: the highest generation, set: {spec.passwordGeneration: 1000000000}, admitted: true}
  - {case: a generation above it, set: {spec.passwordGeneration: 1000000001}, refused: passwordGeneration is at most 1000000000, field: spec.passwordGeneration}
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
  # managementAccess
  - {case: management access, set: {spec.managementAccess: true}, admitted: true, reads: {spec.managementAccess: true}}
  - {case: a tag instead of a boolean, set: {spec.managementAccess: administrator}, refused: must be of type boolean, field: spec.managementAccess}
  # deletionPolicy
  - {case: the policy Delete, set: {spec.deletionPolicy: Delete}, admitted: true}
  - {case: the policy as the topology operator spells it, set: {spec.deletionPolicy: delete}, refused: Unsupported value, field: spec.deletionPolicy}
  - {case: a name for the vhost is pruned, set: {spec.vhost: /}, admitted: true, reads: {spec.vhost: null}}

update:
  - {case: a label, set: {metadata.labels: {a: b}}, admitted: true}
  - {case: another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the RabbitMQVhost to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the RabbitMQVhost to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: corpus}, refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: a higher generation, set: {spec.passwordGeneration: 2}, admitted: true}
  - {case: a lower generation, stored: {spec.passwordGeneration: 2}, set: {spec.passwordGeneration: 1}, admitted: true}
  - {case: the largest integer, set: {spec.passwordGeneration: 9223372036854775807}, refused: is at most 1000000000, field: spec.passwordGeneration}
  - {case: the generation left to the default again, stored: {spec.passwordGeneration: 2}, unset: [spec.passwordGeneration], admitted: true, reads: {spec.passwordGeneration: 1}}
  - {case: another schedule, set: {spec.rotation: {interval: 48h, gracePeriod: 1h}}, admitted: true}
  - {case: management access added, set: {spec.managementAccess: true}, admitted: true}
  - {case: management access removed, stored: {spec.managementAccess: true}, unset: [spec.managementAccess], admitted: true}
  - {case: another policy, set: {spec.deletionPolicy: Delete}, admitted: true}

status:
  - {case: all of it, admitted: true, set: {status: &status {observedGeneration: 1, vhost: jobs-0a1b2c3d, username: jobs-0a1b2c3d-v2, passwordGeneration: 2, managementURL: "http://rabbitmq.openstack.svc:15672", connectedUsers: [jobs-0a1b2c3d-v1], nextRotation: "2026-02-01T00:00:00Z", secretName: jobs-credentials}}, reads: {status: *status}}
