# A user called "auditor", with a new password every week. The login is unscoped; keystoneroleassignment.yaml adds a role.
#   c5c3-orders credentials ksuser/auditor -n team-ext
apiVersion: c5c3.io/v1alpha1
kind: KeystoneUser
metadata:
  name: auditor
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  rotation:
    interval: 168h
