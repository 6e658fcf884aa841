# Registers a service with the external Keystone of the ControlPlane cp-ext. The order creates a catalog entry with two
# endpoints, and an account with its own project. The ControlPlane must list team-b in
# spec.korc.serviceRegistrations.allowedNamespaces. The generated password is delivered through OpenBao to the Secret
# reports-credentials in the order's namespace. To print the credential:
#   c5c3-orders credentials kssvc/reports -n team-b
# To rotate the password and print its new generation:
#   temporal workflow update execute --workflow-id KeystoneService:team-b/reports --name rotate
apiVersion: c5c3.io/v1alpha1
kind: KeystoneService
metadata:
  name: reports
  namespace: team-b
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  catalog:
    serviceType: reporting
    endpoints:
      - interface: public
        url: https://reports.example.com/v1
      - interface: internal
        url: http://reports.team-b.svc:8080/v1
  account:
    project:
      name: reports
      create: true
    roles:
      - member
      - reader
