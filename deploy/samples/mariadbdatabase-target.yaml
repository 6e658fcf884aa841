# A database ordered from a target cluster. The schema is created on the ControlPlane's MariaDB, and the Secret is
# written to the order's namespace on the target cluster. It contains the address from the ControlPlane's
# spec.infrastructure.publishedDatabaseEndpoint.
apiVersion: c5c3.io/v1alpha1
kind: MariaDBDatabase
metadata:
  name: edge-db
  namespace: team-a
spec:
  controlPlaneRef:
    name: cp
    namespace: openstack
  deletionPolicy: Retain
