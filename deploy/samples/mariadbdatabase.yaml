# A schema named "reports" on the MariaDB of the ControlPlane cp. Its credential is written to the Secret
# reports-db-credentials and rotated daily. Deleting the order revokes the credential.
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
  # Retain keeps the schema when the order is deleted. Use Delete to drop it with all of its data.
  deletionPolicy: Retain
