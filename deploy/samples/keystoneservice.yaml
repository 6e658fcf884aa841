# A service of team-b, registered with the plane cp-ext, whose Keystone is external: an entry in the catalog with two endpoints, and
# an account with a project of its own. The plane lets team-b register by its spec.korc.serviceRegistrations.allowedNamespaces. The
# generated password travels through OpenBao; what the service reads is the Secret reports-credentials beside the order:
#   c5c3-orders credentials kssvc/reports -n team-b
# A new password, and which generation it is:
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
