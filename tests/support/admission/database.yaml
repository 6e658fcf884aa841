# mariadb-operator's Database, as the hand-written one of the local stack has it. Frozen fields are refused by the operator's
# webhook, which tests/prove/test_standins.py covers.
plural: databases
base:
  apiVersion: k8s.mariadb.com/v1alpha1
  kind: Database
  metadata: {name: orders}
  spec: {name: orders, mariaDbRef: {name: openstack-db}, cleanupPolicy: Skip}

create:
  - {case: the base, admitted: true, reads: {spec.mariaDbRef.waitForIt: true, spec.characterSet: utf8, spec.collate: utf8_general_ci}}
  - {case: no name, unset: [spec.name], admitted: true}
  - {case: no server, unset: [spec.mariaDbRef], refused: Required value, field: spec.mariaDbRef}
  - {case: a name of 81 bytes, set: {spec.name: !times [81, a]}, refused: Too long, field: spec.name}
  - {case: a policy that is none, set: {spec.cleanupPolicy: Drop}, refused: Unsupported value, field: spec.cleanupPolicy}

update:
  - {case: another policy, set: {spec.cleanupPolicy: Delete}, admitted: true}
