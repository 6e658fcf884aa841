# Uses a project that already exists in the Keystone domain "corp". The operator never changes or deletes it. The
# platform team must allow the project first:
#   c5c3-orders plane assign openstack-ext/cp-ext team-ext --project library --project-domain corp
# Until then, the order reports Ready=False, and its ProjectReady condition has the reason ProjectNotAllowed.
apiVersion: c5c3.io/v1alpha1
kind: KeystoneProject
metadata:
  name: library
  namespace: team-ext
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  existing: true
  domainName: corp
