# A project ordered from a target cluster. Apply this file with that cluster's kubeconfig. The ControlPlane is on the
# management cluster, and its spec.namespaceAssignments must have an entry for team-a on the target cluster. projectName
# sets the name in Keystone, and defaults to the order's name.
apiVersion: c5c3.io/v1alpha1
kind: KeystoneProject
metadata:
  name: edge-reporting
  namespace: team-a
spec:
  controlPlaneRef:
    name: cp
    namespace: openstack
  projectName: edge-reporting
  deletionPolicy: Retain
