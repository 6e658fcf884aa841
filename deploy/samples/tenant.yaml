# Everything that a team needs to log in: a user, a project, a role and an application credential. The orders wait for each other, so
# they can be applied and deleted together. The plane cp-ext assigns team-ext, with member in its allowedRoles.
#   c5c3-orders wait -f deploy/samples/tenant.yaml
# The password is in the Secret shop-owner-credentials. Programs should use the application credential, which rotates with an overlap:
#   c5c3-orders credentials ksappcred/shop-app -n team-ext
apiVersion: c5c3.io/v1alpha1
kind: KeystoneUser
metadata:
  name: shop-owner
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
---
apiVersion: c5c3.io/v1alpha1
kind: KeystoneProject
metadata:
  name: shop
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  # The project stays when the order goes. Change this to Delete to have it deleted with the order.
  deletionPolicy: Retain
---
apiVersion: c5c3.io/v1alpha1
kind: KeystoneRoleAssignment
metadata:
  name: shop-owner-member
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  userRef:
    name: shop-owner
  projectRef:
    name: shop
  role: member
---
apiVersion: c5c3.io/v1alpha1
kind: KeystoneApplicationCredential
metadata:
  name: shop-app
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  userRef:
    name: shop-owner
  projectRef:
    name: shop
