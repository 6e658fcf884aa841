# A project named "reporting", ordered from the ControlPlane openstack/cp, which lists team-a in
# spec.namespaceAssignments. To watch its progress:
#   kubectl -n team-a get keystoneproject reporting --watch
# Once it is Ready, get the project's ID in Keystone:
#   kubectl -n team-a get keystoneproject reporting -o jsonpath='{.status.projectID}'
apiVersion: c5c3.io/v1alpha1
kind: KeystoneProject
metadata:
  name: reporting
  namespace: team-a
spec:
  controlPlaneRef:
    name: cp
    namespace: openstack
  description: Monthly reports
  # Retain keeps the project when the order is deleted. Use Delete to delete the project too.
  deletionPolicy: Retain
