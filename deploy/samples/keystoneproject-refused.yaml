# An order that the operator rejects, because the project name is reserved for the ControlPlane's image service. As in
# Keystone, names that differ only in case or accents count as the same name. Kubernetes accepts the order, but nothing
# is created. The order reports Ready=False, and its ProjectReady condition has the reason ProjectCollision:
#   kubectl -n team-a describe keystoneproject borrowed-name
apiVersion: c5c3.io/v1alpha1
kind: KeystoneProject
metadata:
  name: borrowed-name
  namespace: team-a
spec:
  controlPlaneRef:
    name: cp
    namespace: openstack
  projectName: Service-Glance
