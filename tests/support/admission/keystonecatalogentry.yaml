plural: keystonecatalogentries
base:
  apiVersion: c5c3.io/v1alpha1
  kind: KeystoneCatalogEntry
  metadata: {name: designate}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}
    serviceType: dns

create:
  - {case: the base, admitted: true, reads: {spec.serviceName: null, spec.endpoints: null}}
  - {case: no reference, unset: [spec.controlPlaneRef], refused: Required value, field: spec.controlPlaneRef}
  - {case: a reference without a name, unset: [spec.controlPlaneRef.name], refused: Required value, field: spec.controlPlaneRef.name}
  - {case: a reference with an empty name, set: {spec.controlPlaneRef.name: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.name}
  - {case: a reference name of 253 bytes, set: {spec.controlPlaneRef.name: !times [253, a]}, admitted: true}
  - {case: a reference name of 254 bytes, set: {spec.controlPlaneRef.name: !times [254, a]}, refused: Too long, field: spec.controlPlaneRef.name}
  - {case: a reference namespace that is no label, set: {spec.controlPlaneRef.namespace: Bad_NS}, refused: should match, field: spec.controlPlaneRef.namespace}
  - {case: an empty reference namespace, set: {spec.controlPlaneRef.namespace: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.namespace}
  - {case: a reference namespace of 64 bytes, set: {spec.controlPlaneRef.namespace: !times [64, a]}, refused: Too long, field: spec.controlPlaneRef.namespace}
  - {case: a name of 63 bytes, set: {metadata.name: !times [63, a]}, admitted: true}
  - {case: a name of 64 bytes, set: {metadata.name: !times [64, a]}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  - {case: no spec, unset: [spec], refused: Required value, field: spec}
  # serviceType
  - {case: no type, unset: [spec.serviceType], refused: Required value, field: spec.serviceType}
  - {case: an empty type, set: {spec.serviceType: ""}, refused: at least 1 chars long, field: spec.serviceType}
  - {case: a type of 63 bytes, set: {spec.serviceType: !times [63, a]}, admitted: true}
  - {case: a type of 64 bytes, set: {spec.serviceType: !times [64, a]}, refused: Too long, field: spec.serviceType}
  - {case: a type in capitals, set: {spec.serviceType: DNS}, refused: should match, field: spec.serviceType}
  - {case: the type identity, set: {spec.serviceType: identity}, refused: the identity catalog entry is ControlPlane-owned and cannot be registered through a KeystoneCatalogEntry, field: spec.serviceType}
  # The plane's other types are refused by the reconciliation, so that stored orders carry on.
  - {case: the type compute, set: {spec.serviceType: compute}, admitted: true}
  # serviceName
  - {case: an empty service name, set: {spec.serviceName: ""}, refused: at least 1 chars long, field: spec.serviceName}
  - {case: a service name of 255 bytes, set: {spec.serviceName: !times [255, a]}, admitted: true}
  - {case: a service name of 256 bytes, set: {spec.serviceName: !times [256, a]}, refused: Too long, field: spec.serviceName}
  - {case: a comma in the service name, set: {spec.serviceName: "a,b"}, refused: should match, field: spec.serviceName}
  # endpoints
  - {case: every interface, set: {spec.endpoints: [&public {interface: public, url: "https://dns.example.com/v2/$(project_id)s"}, {interface: internal, url: "http://[::1]:9001"}, {interface: admin, url: "http://dns"}]}, admitted: true}
  - {case: an interface twice, set: {spec.endpoints: [*public, *public]}, refused: Duplicate value, field: "spec.endpoints[1]"}
  - {case: an unknown interface, set: {spec.endpoints: [{interface: private, url: "http://dns"}]}, refused: Unsupported value, field: "spec.endpoints[0].interface"}
  - {case: no interface, set: {spec.endpoints: [{url: "http://dns"}]}, refused: Required value, field: "spec.endpoints[0].interface"}
  - {case: no URL, set: {spec.endpoints: [{interface: public}]}, refused: Required value, field: "spec.endpoints[0].url"}
  - {case: another scheme, set: {spec.endpoints: [{interface: public, url: "ftp://dns"}]}, refused: should match, field: "spec.endpoints[0].url"}
  - {case: a port without a host, set: {spec.endpoints: [{interface: public, url: "http://:9001"}]}, refused: "url must be an absolute http or https URL with a host; write a placeholder as $(project_id)s, not %(project_id)s", field: "spec.endpoints[0].url"}
  - {case: an escape, set: {spec.endpoints: [{interface: public, url: "http://dns/a%20b"}]}, refused: url has a percent sign or a placeholder that Keystone cannot expand, field: "spec.endpoints[0].url"}
  - {case: an unknown placeholder, set: {spec.endpoints: [{interface: public, url: "http://dns/$(zone)s"}]}, refused: url has a percent sign or a placeholder that Keystone cannot expand, field: "spec.endpoints[0].url"}
  - {case: a placeholder without a value in Keystone, set: {spec.endpoints: [{interface: public, url: "http://dns/$(compute_host)s"}]}, refused: a placeholder that Keystone cannot expand, field: "spec.endpoints[0].url"}
  - {case: a URL of 225 bytes, set: {spec.endpoints: [{interface: public, url: !times [214, a, "http://dns/"]}]}, admitted: true}
  - {case: a URL of 226 bytes, set: {spec.endpoints: [{interface: public, url: !times [215, a, "http://dns/"]}]}, refused: Too long, field: "spec.endpoints[0].url"}

update:
  - {case: a label, set: {metadata.labels: {a: b}}, admitted: true}
  - {case: another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the KeystoneCatalogEntry to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the KeystoneCatalogEntry to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: corpus}, refused: controlPlaneRef.namespace is immutable, field: spec.controlPlaneRef}
  - {case: another type, set: {spec.serviceType: other}, refused: serviceType is immutable; delete and re-create the KeystoneCatalogEntry to register a different service type, field: spec.serviceType}
  - {case: the effective service name written out, set: {spec.serviceName: designate}, admitted: true}
  - {case: another service name, set: {spec.serviceName: other}, refused: serviceName is immutable; delete and re-create the KeystoneCatalogEntry to rename its catalog entry, field: spec.serviceName}
  - {case: a service name removed, stored: {spec.serviceName: other}, unset: [spec.serviceName], refused: serviceName is immutable, field: spec.serviceName}
  - {case: an endpoint added, set: {spec.endpoints: [*public]}, admitted: true}

status:
  - {case: all of it, admitted: true, set: {status: &status {observedGeneration: 1, serviceID: a, endpoints: [{interface: public, id: b}]}}, reads: {status: *status}}
