# An application credential for the user and project in keystoneroleassignment.yaml. It is rotated weekly, and the
# previous credential stays valid for 12 hours. Its name must differ from the KeystoneUser's, because both orders write
# a Secret named <name>-credentials. To print the credential:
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
