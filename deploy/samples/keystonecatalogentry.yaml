# A service of the type dns in the catalog. The plane's entry for team-a needs allowCatalogEntries: true.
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
