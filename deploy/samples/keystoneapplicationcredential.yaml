# A login for the user and project of keystoneroleassignment.yaml. It is replaced every week, and the old one works for 12 more hours.
# The name differs from the user's, because both orders deliver a Secret <name>-credentials.
#   c5c3-orders credentials ksappcred/audit-job -n team-ext
apiVersion: c5c3.io/v1alpha1
kind: KeystoneApplicationCredential
metadata:
  name: audit-job
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  userRef:
    name: auditor
  projectRef:
    name: shop
  rotation:
    interval: 168h
    gracePeriod: 12h
