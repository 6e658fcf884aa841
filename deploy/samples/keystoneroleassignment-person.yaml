# Grants a person's existing account a role on the project in tenant.yaml. The ControlPlane cp-ext must list the
# account's domain in allowedUserDomains for team-ext:
#   c5c3-orders plane assign openstack-ext/cp-ext team-ext --user-domain Default
apiVersion: c5c3.io/v1alpha1
kind: KeystoneRoleAssignment
metadata:
  name: shop-auditor
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  user:
    name: auditor
    domainName: Default
  projectRef:
    name: shop
  role: reader
