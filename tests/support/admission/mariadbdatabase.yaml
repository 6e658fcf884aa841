# Schema names are ASCII where they are admitted, so code points are bytes here.
plural: mariadbdatabases
shared: [secret-metadata.yaml]
base: &base
  apiVersion: c5c3.io/v1alpha1
  kind: MariaDBDatabase
  metadata: {name: reports-db}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}

create:
  - {case: the base, admitted: true, reads: {spec.databaseName: null, spec.deletionPolicy: Retain}}
  # databaseName
  - {case: a hyphen in the schema name, set: {spec.databaseName: my-db}, refused: should match, field: spec.databaseName}
  - {case: a schema name of 65 bytes, set: {spec.databaseName: !times [65, a]}, refused: Too long, field: spec.databaseName}
  - {case: a schema name of 64 bytes, set: {spec.databaseName: !times [64, a]}, admitted: true}
  - {case: an empty schema name, set: {spec.databaseName: ""}, refused: at least 1 chars long, field: spec.databaseName}
  - {case: a backtick in the schema name, set: {spec.databaseName: "ten`ant"}, refused: should match, field: spec.databaseName}
  - {case: a wildcard in the schema name, set: {spec.databaseName: "tenant%"}, refused: should match, field: spec.databaseName}
  - {case: a schema name beyond ASCII, set: {spec.databaseName: ünïcode}, refused: should match, field: spec.databaseName}
  - {case: a schema name that is no string, set: {spec.databaseName: 7}, refused: must be of type string, field: spec.databaseName}
  - {case: a schema name with capitals and an underscore, set: {spec.databaseName: Tenant_1}, admitted: true}
  # Reserved schemas are detected during reconciliation, because admission cannot read the plane.
  - {case: a schema of the server's own, set: {spec.databaseName: mysql}, admitted: true}
  # metadata.name
  - {case: a name of 63 bytes, set: {metadata.name: !times [63, a]}, admitted: true}
  - {case: a name of 64 bytes, set: {metadata.name: !times [64, a]}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  - {case: a name of 64 bytes with a schema name, set: {metadata.name: !times [64, a], spec.databaseName: short}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  - {case: a dot in the name, set: {metadata.name: app.v1}, refused: metadata.name is not a MySQL identifier, field: <nil>}
  - {case: a dot in the name with a schema name, set: {metadata.name: app.v1, spec.databaseName: app_v1}, admitted: true}
  # deletionPolicy
  - {case: a policy that is none, set: {spec.deletionPolicy: Drop}, refused: Unsupported value, field: spec.deletionPolicy}
  - {case: the policy Delete, set: {spec.deletionPolicy: Delete}, admitted: true, reads: {spec.deletionPolicy: Delete}}
  # controlPlaneRef
  - {case: no reference, unset: [spec.controlPlaneRef], refused: Required value, field: spec.controlPlaneRef}
  - {case: a reference without a name, unset: [spec.controlPlaneRef.name], refused: Required value, field: spec.controlPlaneRef.name}
  - {case: a reference with an empty name, set: {spec.controlPlaneRef.name: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.name}
  - {case: a reference name of 253 bytes, set: {spec.controlPlaneRef.name: !times [253, a]}, admitted: true}
  - {case: a reference name of 254 bytes, set: {spec.controlPlaneRef.name: !times [254, a]}, refused: Too long, field: spec.controlPlaneRef.name}
  - {case: a reference namespace that is no label, set: {spec.controlPlaneRef.namespace: Bad_NS}, refused: should match, field: spec.controlPlaneRef.namespace}
  - {case: an empty reference namespace, set: {spec.controlPlaneRef.namespace: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.namespace}
  - {case: a reference namespace of 64 bytes, set: {spec.controlPlaneRef.namespace: !times [64, a]}, refused: Too long, field: spec.controlPlaneRef.namespace}
  - {case: a reference without a namespace, unset: [spec.controlPlaneRef.namespace], admitted: true}
  - {case: no spec, unset: [spec], refused: Required value, field: spec}
  # secret
  - {case: the URL, set: {spec.secret: &secret {formats: [URL], caFile: /etc/ca}}, admitted: true, reads: {spec.secret: *secret}}
  - {case: the format of a login, set: {spec.secret: {formats: [Env]}}, refused: Unsupported value, field: "spec.secret.formats[0]"}
  - {case: a relative path of the CA file, set: {spec.secret: {caFile: certs/ca}}, refused: should match, field: spec.secret.caFile}
  - {case: a line break in the path of the CA file, set: {spec.secret: {caFile: "/a\nb"}}, refused: should match, field: spec.secret.caFile}
  - {case: a path of 1025 bytes, set: {spec.secret: {caFile: !times [1024, a, /]}}, refused: Too long, field: spec.secret.caFile}

update:
  - {case: nothing changed, admitted: true}
  - {case: a finalizer, set: {metadata.finalizers: [c5c3.io/mariadbdatabase-teardown]}, admitted: true}
  - {case: another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the MariaDBDatabase to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the MariaDBDatabase to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: corpus}, refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: the effective schema name materialised, set: {spec.databaseName: reports_db}, admitted: true}
  - {case: the effective schema name left to the default again, stored: {spec.databaseName: reports_db}, unset: [spec.databaseName], admitted: true}
  - {case: another schema name where none was, set: {spec.databaseName: other}, refused: databaseName is immutable; delete and re-create the MariaDBDatabase to move to another schema, field: spec.databaseName}
  - {case: another schema name, stored: {spec.databaseName: first}, set: {spec.databaseName: second}, refused: databaseName is immutable, field: spec.databaseName}
  - {case: another schema name by case alone, set: {spec.databaseName: Reports_db}, refused: databaseName is immutable, field: spec.databaseName}
  - {case: a schema name removed, stored: {spec.databaseName: first}, unset: [spec.databaseName], refused: databaseName is immutable, field: spec.databaseName}
  - {case: the policy changed, set: {spec.deletionPolicy: Delete}, admitted: true}
  - {case: the policy changed back, stored: {spec.deletionPolicy: Delete}, set: {spec.deletionPolicy: Retain}, admitted: true}
  - {case: the policy removed, stored: {spec.deletionPolicy: Delete}, unset: [spec.deletionPolicy], admitted: true, reads: {spec.deletionPolicy: Retain}}
  - {case: a policy that becomes none, set: {spec.deletionPolicy: Keep}, refused: Unsupported value, field: spec.deletionPolicy}

status:
  - {case: all of it, admitted: true, set: {status: &status {observedGeneration: 1, databaseName: reports_db, roleName: order.openstack.reports-db-0a1b2c3d-database, host: mariadb.openstack.svc, port: 3306, credentialsRefreshedAt: "2026-01-01T00:00:00Z", secretName: reports-db-credentials, secretKeys: [host, port, database, username, password], conditions: [{type: Ready, status: "True", reason: AllReady, message: "", observedGeneration: 1, lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, reads: {status.port: 3306, status.secretKeys.4: password}}
  - {case: spec left alone, admitted: true, set: {status: *status, spec.databaseName: other}, reads: {spec.databaseName: null}}
  - {case: a role name of 1025 bytes, set: {status: *status, status.roleName: !times [1025, a]}, refused: Too long, field: status.roleName}
  - {case: a schema name of 65 bytes, set: {status: *status, status.databaseName: !times [65, a]}, refused: Too long, field: status.databaseName}
  - {case: a time that is none, set: {status: *status, status.credentialsRefreshedAt: today}, refused: must be of type date-time, field: status.credentialsRefreshedAt}
  - {case: a port that is no number, set: {status: *status, status.port: "3306"}, refused: must be of type integer, field: status.port}
