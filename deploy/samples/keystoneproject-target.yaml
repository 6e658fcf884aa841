# The same on a target cluster: apply this one there, with that cluster's kubeconfig. The project is made in the plane of the management
# cluster, whose spec.namespaceAssignments has an entry for team-a with this cluster's name. The Keystone name is given here; without
# projectName it would be the order's own name.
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
