# The members of an existing group get a role on the project of tenant.yaml, and log in with their own accounts. The plane cp-ext has
# the group in allowedGroups of team-ext:
#   c5c3-orders plane assign cp-ext -n openstack-ext team-ext --group developers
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
