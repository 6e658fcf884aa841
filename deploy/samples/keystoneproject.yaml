# A project called "reporting", ordered from the plane cp in the namespace openstack. The plane lets team-a order by an entry in its
# spec.namespaceAssignments. Watch it with
#   kubectl -n team-a get keystoneproject reporting --watch
# and when it is Ready, its Keystone id is in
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
  # The project stays when the order goes. Change this to Delete to have it deleted with the order.
  deletionPolicy: Retain
