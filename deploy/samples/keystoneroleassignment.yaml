# The role reader for the user of keystoneuser.yaml on the project of tenant.yaml. The order waits for both. The role must be in
# allowedRoles of the namespace's entry in the plane's spec.namespaceAssignments.
apiVersion: c5c3.io/v1alpha1
kind: KeystoneRoleAssignment
metadata:
  name: auditor-reader
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  userRef:
    name: auditor
  projectRef:
    name: shop
  role: reader
