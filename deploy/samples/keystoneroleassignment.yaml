# Grants the user in keystoneuser.yaml the reader role on the project in tenant.yaml. The order waits for both. The
# ControlPlane must list the role in allowedRoles for this namespace (spec.namespaceAssignments).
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
