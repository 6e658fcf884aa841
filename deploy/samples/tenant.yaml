# Everything that a team needs to log in: a user, a project, a role and an application credential. The orders wait for
# each other, so you can apply and delete them together. The ControlPlane cp-ext must assign the namespace team-ext,
# with member in allowedRoles. To wait until the orders are Ready:
#   c5c3-orders wait -f deploy/samples/tenant.yaml
# The password is in the Secret shop-owner-credentials. Workloads should use the application credential instead, because
# the previous one stays valid for a grace period after each rotation:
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
  # Retain keeps the project when the order is deleted. Use Delete to delete the project too.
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
