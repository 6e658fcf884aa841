# Registers a dns service in the Keystone catalog. The ControlPlane's namespace assignment for team-a must set
# allowCatalogEntries: true.
apiVersion: c5c3.io/v1alpha1
kind: KeystoneCatalogEntry
metadata:
  name: designate
  namespace: team-a
spec:
  controlPlaneRef: {name: cp, namespace: openstack}
  serviceType: dns
  endpoints:
    - {interface: public, url: "https://dns.example.com"}
