# A schema named "reports" on the MariaDB of the ControlPlane cp. Its credential is written to the Secret
# reports-db-credentials and rotated daily. Deleting the order revokes the credential and drops the schema. If you omit
# deletionPolicy, the schema is kept.
apiVersion: c5c3.io/v1alpha1
kind: MariaDBDatabase
metadata:
  name: reports-db
  namespace: team-a
spec:
  controlPlaneRef:
    name: cp
    namespace: openstack
  databaseName: reports
  deletionPolicy: Delete
