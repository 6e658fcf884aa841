# A user named "auditor", whose password is rotated weekly. The credential is unscoped, and keystoneroleassignment.yaml
# grants the user a role. To print the credential:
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
