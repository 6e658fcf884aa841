# A project that is in Keystone already, here in the domain corp. It is used, and never changed or deleted. The platform team allows it first:
#   c5c3-orders plane assign cp-ext -n openstack-ext team-ext --project library --project-domain corp
# Until then the order reads Ready=False with ProjectReady's reason ProjectNotAllowed.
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
