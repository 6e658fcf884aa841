# Grants an existing group a role on the project in tenant.yaml. Its members log in with their own accounts. The
# ControlPlane cp-ext must list the group in allowedGroups for team-ext:
#   c5c3-orders plane assign openstack-ext/cp-ext team-ext --group developers
apiVersion: c5c3.io/v1alpha1
kind: KeystoneRoleAssignment
metadata:
  name: shop-developers
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  group:
    name: developers
  projectRef:
    name: shop
  role: member
