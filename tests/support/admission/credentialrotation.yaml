plural: credentialrotations
base:
  apiVersion: c5c3.io/v1alpha1
  kind: CredentialRotation
  metadata: {name: rotate-glance}
  spec: {target: serviceAccountPassword, keystoneService: glance}

create:
  - {case: the base, admitted: true, reads: {spec.reMint: null, spec.bootstrap: null}}
  - {case: no spec, unset: [spec], refused: Required value, field: spec}
  - {case: no target, unset: [spec.target], refused: Required value, field: spec.target}
  - {case: an unknown target, set: {spec.target: databasePassword}, refused: Unsupported value, field: spec.target}
  - {case: the admin credential, set: {spec: {target: adminApplicationCredential, reMint: true}}, admitted: true}
  - {case: an account without its service, unset: [spec.keystoneService], refused: keystoneService is required when target is serviceAccountPassword, field: spec}
  - {case: the admin credential with a service, set: {spec.target: adminApplicationCredential}, refused: keystoneService may only be set when target is serviceAccountPassword, field: spec}
  - {case: an empty service name, set: {spec.keystoneService: ""}, refused: at least 1 chars long, field: spec.keystoneService}
  - {case: a service name with dots, set: {spec.keystoneService: glance.v2}, admitted: true}
  - {case: a service name with a namespace, set: {spec.keystoneService: team-a/glance}, refused: should match, field: spec.keystoneService}
  - {case: a service name of 254 bytes, set: {spec.keystoneService: !times [254, a]}, refused: Too long, field: spec.keystoneService}
  - {case: the lowest days, set: {spec.intervalDays: 1, spec.preRotationDays: 0, spec.gracePeriodDays: 0}, admitted: true}
  - {case: an interval of no days, set: {spec.intervalDays: 0}, refused: greater than or equal to 1, field: spec.intervalDays}
  - {case: a lead below zero, set: {spec.preRotationDays: -1}, refused: greater than or equal to 0, field: spec.preRotationDays}
  - {case: a grace period below zero, set: {spec.gracePeriodDays: -1}, refused: greater than or equal to 0, field: spec.gracePeriodDays}

update:
  - {case: a request, set: {spec.reMint: true}, admitted: true}
  - {case: another service, set: {spec.keystoneService: nova}, admitted: true}

status:
  - {case: all of it, admitted: true, set: {status: &status {observedGeneration: 1, lastTriggeredGeneration: 1}}, reads: {status: *status}}
