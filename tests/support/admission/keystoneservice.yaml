# Numbered cases come from CobaltCore's corpus. Its webhook rules are CEL here, so fields and messages are
# the schema's. A policy freezes controlPlaneRef.namespace, and its refusal names no field.
plural: keystoneservices
shared: [secret-metadata.yaml]
base: &base
  apiVersion: c5c3.io/v1alpha1
  kind: KeystoneService
  metadata: {name: images}
  spec:
    controlPlaneRef: {name: cp-invalid-cr-absent, namespace: openstack}
    catalog:
      serviceType: image
      endpoints: [{interface: public, url: "https://image.example.com/v2"}]
    account:
      project: {name: service}
      roles: [service]

create:
  - {case: the base, admitted: true, reads: {spec.catalog.serviceName: null, spec.account.userName: null, spec.account.domainName: null, spec.account.rotation: null, spec.account.credentialType: null, spec.account.project.create: null}}
  - {case: no spec, unset: [spec], refused: Required value, field: spec}
  # blocks
  - {case: 00 no block at all, unset: [spec.catalog, spec.account], refused: at least one of spec.catalog or spec.account must be set, field: spec}
  - {case: a catalog alone, unset: [spec.account], admitted: true}
  - {case: an account alone, unset: [spec.catalog], admitted: true}
  # metadata.name
  - {case: a name of 63 bytes, set: {metadata.name: !times [63, a]}, admitted: true}
  - {case: 13 a name of 64 bytes, set: {metadata.name: !times [64, a]}, refused: metadata.name must be at most 63 bytes, field: <nil>}
  # controlPlaneRef
  - {case: no reference, unset: [spec.controlPlaneRef], refused: Required value, field: spec.controlPlaneRef}
  - {case: a reference without a name, unset: [spec.controlPlaneRef.name], refused: Required value, field: spec.controlPlaneRef.name}
  - {case: 11 a reference with an empty name, set: {spec.controlPlaneRef.name: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.name}
  - {case: a reference name of 253 bytes, set: {spec.controlPlaneRef.name: !times [253, a]}, admitted: true}
  - {case: a reference name of 254 bytes, set: {spec.controlPlaneRef.name: !times [254, a]}, refused: Too long, field: spec.controlPlaneRef.name}
  - {case: 12 a reference namespace that is no label, set: {spec.controlPlaneRef.namespace: Tenant_A}, refused: should match, field: spec.controlPlaneRef.namespace}
  - {case: an empty reference namespace, set: {spec.controlPlaneRef.namespace: ""}, refused: at least 1 chars long, field: spec.controlPlaneRef.namespace}
  - {case: a reference namespace of 64 bytes, set: {spec.controlPlaneRef.namespace: !times [64, a]}, refused: Too long, field: spec.controlPlaneRef.namespace}
  - {case: a reference namespace of 63 bytes, set: {spec.controlPlaneRef.namespace: !times [63, a]}, admitted: true}
  - {case: a reference without a namespace, unset: [spec.controlPlaneRef.namespace], admitted: true, reads: {spec.controlPlaneRef.namespace: null}}
  # catalog
  - {case: no type, unset: [spec.catalog.serviceType], refused: Required value, field: spec.catalog.serviceType}
  - {case: 01 the identity entry, set: {spec.catalog.serviceType: identity}, refused: identity catalog entry is ControlPlane-owned, field: spec.catalog.serviceType}
  - {case: a type that only begins with identity, set: {spec.catalog.serviceType: identity-v3}, admitted: true}
  - {case: 02 a type that is no label, set: {spec.catalog.serviceType: Object_Store}, refused: should match, field: spec.catalog.serviceType}
  - {case: the identity entry in capitals, set: {spec.catalog.serviceType: Identity}, refused: should match, field: spec.catalog.serviceType}
  - {case: an empty type, set: {spec.catalog.serviceType: ""}, refused: at least 1 chars long, field: spec.catalog.serviceType}
  - {case: a type of 63 bytes, set: {spec.catalog.serviceType: !times [63, a]}, admitted: true}
  - {case: a type of 64 bytes, set: {spec.catalog.serviceType: !times [64, a]}, refused: Too long, field: spec.catalog.serviceType}
  - {case: 03 a comma in the service name, set: {spec.catalog.serviceName: "a,b"}, refused: should match, field: spec.catalog.serviceName}
  - {case: an empty service name, set: {spec.catalog.serviceName: ""}, refused: at least 1 chars long, field: spec.catalog.serviceName}
  - {case: a service name of 255 characters, set: {spec.catalog.serviceName: !times [255, é]}, admitted: true}
  - {case: a service name of 256 bytes, set: {spec.catalog.serviceName: !times [256, a]}, refused: Too long, field: spec.catalog.serviceName}
  - {case: consent that is no boolean, set: {spec.catalog.adopt: "yes"}, refused: must be of type boolean, field: spec.catalog.adopt}
  # endpoints
  - {case: no endpoints, unset: [spec.catalog.endpoints], admitted: true}
  - {case: an empty list of endpoints, set: {spec.catalog.endpoints: []}, admitted: true}
  - {case: an endpoint of each interface, set: {spec.catalog.endpoints: [{interface: public, url: "https://a"}, {interface: internal, url: "http://b:9292"}, {interface: admin, url: "http://[2001:db8::1]:80/"}]}, admitted: true}
  - {case: an endpoint without an interface, unset: [spec.catalog.endpoints.0.interface], refused: Required value, field: "spec.catalog.endpoints[0].interface"}
  - {case: 05 an interface that is none, set: {spec.catalog.endpoints.0.interface: external}, refused: "supported values: \"public\", \"internal\", \"admin\"", field: "spec.catalog.endpoints[0].interface"}
  - {case: an interface that is none is an unsupported value, set: {spec.catalog.endpoints.0.interface: Public}, refused: Unsupported value, field: "spec.catalog.endpoints[0].interface"}
  - {case: 06 one interface twice, set: {spec.catalog.endpoints.1: {interface: public, url: "https://b"}}, refused: Duplicate value, field: "spec.catalog.endpoints[1]"}
  - {case: an endpoint without a URL, unset: [spec.catalog.endpoints.0.url], refused: Required value, field: "spec.catalog.endpoints[0].url"}
  - {case: 04 a URL of another scheme, set: {spec.catalog.endpoints.0.url: "ftp://image.example.com"}, refused: should match, field: "spec.catalog.endpoints[0].url"}
  - {case: a scheme in capitals, set: {spec.catalog.endpoints.0.url: "HTTPS://image.example.com"}, refused: should match, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL without a scheme, set: {spec.catalog.endpoints.0.url: "image.example.com"}, refused: should match, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL without a host, set: {spec.catalog.endpoints.0.url: "https:///v2"}, refused: should match, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL of a port without a host, set: {spec.catalog.endpoints.0.url: "https://:9292/v2"}, refused: url must be an absolute http or https URL with a host, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL of a user without a host, set: {spec.catalog.endpoints.0.url: "https://user@/v2"}, refused: url must be an absolute http or https URL with a host, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL of a query without a host, set: {spec.catalog.endpoints.0.url: "https://?a=b"}, refused: url must be an absolute http or https URL with a host, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL whose port is none, set: {spec.catalog.endpoints.0.url: "https://a:port/"}, refused: url must be an absolute http or https URL with a host, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL with a template of Keystone's, set: {spec.catalog.endpoints.0.url: "https://volume.example.com/v3/$(project_id)s"}, admitted: true}
  # Python's own spelling of the template is a broken escape to a URL parser, in CobaltCore as here.
  - {case: a URL with a broken escape, set: {spec.catalog.endpoints.0.url: "https://volume.example.com/v3/%(project_id)s"}, refused: "write a placeholder as $(project_id)s", field: "spec.catalog.endpoints[0].url"}
  - {case: a URL with an escape, set: {spec.catalog.endpoints.0.url: "https://a/my%20volumes"}, refused: a placeholder that Keystone cannot expand, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL with an escape that Keystone garbles, set: {spec.catalog.endpoints.0.url: "https://a/my%20service"}, refused: a placeholder that Keystone cannot expand, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL that ends in a percent sign, set: {spec.catalog.endpoints.0.url: "https://a/?load=100%"}, refused: a placeholder that Keystone cannot expand, field: "spec.catalog.endpoints[0].url"}
  - {case: an unknown placeholder, set: {spec.catalog.endpoints.0.url: "https://a/$(project)s"}, refused: a placeholder that Keystone cannot expand, field: "spec.catalog.endpoints[0].url"}
  - {case: a placeholder without a value in Keystone, set: {spec.catalog.endpoints.0.url: "https://a/$(compute_host)s"}, refused: a placeholder that Keystone cannot expand, field: "spec.catalog.endpoints[0].url"}
  - {case: a placeholder without its type, set: {spec.catalog.endpoints.0.url: "https://a/$(project_id)"}, refused: a placeholder that Keystone cannot expand, field: "spec.catalog.endpoints[0].url"}
  - {case: two placeholders and a dollar sign, set: {spec.catalog.endpoints.0.url: "https://a/AUTH_$(tenant_id)s/$(user_id)s/$all"}, admitted: true}
  - {case: percent signs that Keystone expands, set: {spec.catalog.endpoints.0.url: "https://a/?p=%(project_id)s&q=%%20"}, admitted: true}
  - {case: a URL of 225 characters, set: {spec.catalog.endpoints.0.url: !times [215, é, "https://a/"]}, admitted: true}
  - {case: a URL of 226 characters, set: {spec.catalog.endpoints.0.url: !times [216, a, "https://a/"]}, refused: Too long, field: "spec.catalog.endpoints[0].url"}
  # account
  - {case: 07 a comma in the user name, set: {spec.account.userName: "a,b"}, refused: should match, field: spec.account.userName}
  - {case: an empty user name, set: {spec.account.userName: ""}, refused: at least 1 chars long, field: spec.account.userName}
  - {case: a user name of 255 characters, set: {spec.account.userName: !times [255, é]}, admitted: true}
  - {case: a user name of 256 bytes, set: {spec.account.userName: !times [256, a]}, refused: Too long, field: spec.account.userName}
  - {case: 08 a comma in the domain name, set: {spec.account.domainName: "a,b"}, refused: should match, field: spec.account.domainName}
  - {case: an empty domain name, set: {spec.account.domainName: ""}, refused: at least 1 chars long, field: spec.account.domainName}
  - {case: a domain name of 256 bytes, set: {spec.account.domainName: !times [256, a]}, refused: Too long, field: spec.account.domainName}
  - {case: explicit names with blanks and capitals, set: {spec.account.userName: Ünïcode User 1, spec.account.domainName: Other Domain}, admitted: true}
  - {case: an account without a project, unset: [spec.account.project], refused: Required value, field: spec.account.project}
  - {case: a project without a name, unset: [spec.account.project.name], refused: Required value, field: spec.account.project.name}
  - {case: 09 an empty project name, set: {spec.account.project.name: ""}, refused: at least 1 chars long, field: spec.account.project.name}
  - {case: a comma in the project name, set: {spec.account.project.name: "a,b"}, refused: should match, field: spec.account.project.name}
  - {case: a project name of 255 bytes, set: {spec.account.project.name: !times [255, a]}, admitted: true}
  - {case: a project name of 256 bytes, set: {spec.account.project.name: !times [256, a]}, refused: Too long, field: spec.account.project.name}
  - {case: no roles, unset: [spec.account.roles], admitted: true}
  - {case: 10 a comma in a role, set: {spec.account.roles.0: "a,b"}, refused: should match, field: "spec.account.roles[0]"}
  - {case: an empty role, set: {spec.account.roles.0: ""}, refused: at least 1 chars long, field: "spec.account.roles[0]"}
  - {case: a role of 256 bytes, set: {spec.account.roles.0: !times [256, a]}, refused: Too long, field: "spec.account.roles[0]"}
  - {case: 32 roles, set: {spec.account.roles: !numbered [32, "role-{}"]}, admitted: true}
  - {case: 33 roles, set: {spec.account.roles: !numbered [33, "role-{}"]}, refused: Too many, field: spec.account.roles}
  - {case: one role twice, set: {spec.account.roles: [service, service, Service]}, admitted: true}
  - {case: a rotation of no mode, set: {spec.account.rotation: {}}, admitted: true, reads: {spec.account.rotation: {mode: Manual}}}
  - {case: a scheduled rotation, set: {spec.account.rotation: {mode: Scheduled}}, admitted: true}
  - {case: a rotation of an unknown mode, set: {spec.account.rotation: {mode: Never}}, refused: Unsupported value, field: spec.account.rotation.mode}
  - {case: an interval of 30 seconds, set: {spec.account.rotation: {interval: 30s}}, refused: rotation.interval is 0s or at least 1m, field: spec.account.rotation.interval}
  - {case: an interval as Go writes it, set: {spec.account.rotation.interval: 720h0m0s}, admitted: true, reads: {spec.account.rotation.interval: 720h0m0s}}
  - {case: an interval of 59 seconds, set: {spec.account.rotation: {interval: 59s}}, refused: rotation.interval is 0s or at least 1m, field: spec.account.rotation.interval}
  - {case: an interval of a minute, set: {spec.account.rotation: {interval: 1m}}, admitted: true}
  - {case: an interval below zero, set: {spec.account.rotation: {interval: -1h}}, refused: rotation.interval is 0s or at least 1m, field: spec.account.rotation.interval}
  - {case: an interval of ten years, set: {spec.account.rotation.interval: 87600h}, admitted: true}
  - {case: an interval of more than ten years, set: {spec.account.rotation.interval: 87600h1s}, refused: rotation.interval is at most 87600h, field: spec.account.rotation.interval}
  - {case: an interval that is no duration, set: {spec.account.rotation.interval: monthly}, refused: "rotation.interval is not a valid duration; use hours: 720h", field: spec.account.rotation.interval}
  - {case: an interval in days, set: {spec.account.rotation.interval: 30d}, refused: "use hours: 720h", field: spec.account.rotation.interval}
  - {case: an interval in several units, set: {spec.account.rotation.interval: 1h30m0.5s}, admitted: true}
  - {case: an interval that overflows, set: {spec.account.rotation.interval: 9999999999h}, refused: rotation.interval is not a valid duration, field: spec.account.rotation.interval}
  - {case: an interval of 65 bytes, set: {spec.account.rotation.interval: !times [65, "1"]}, refused: Too long, field: spec.account.rotation.interval}
  - {case: a grace period below zero, set: {spec.account.rotation.gracePeriod: -1s}, refused: rotation.gracePeriod is not negative, field: spec.account.rotation.gracePeriod}
  - {case: a grace period of zero, set: {spec.account.rotation.gracePeriod: 0s}, admitted: true}
  - {case: a grace period that is no duration, set: {spec.account.rotation.gracePeriod: a day}, refused: "rotation.gracePeriod is not a valid duration; use hours: 24h", field: spec.account.rotation.gracePeriod}
  - {case: a grace period of 65 bytes, set: {spec.account.rotation.gracePeriod: !times [65, "1"]}, refused: Too long, field: spec.account.rotation.gracePeriod}
  # credentialType
  - {case: an unknown credential type, set: {spec.account.credentialType: Token}, refused: Unsupported value, field: spec.account.credentialType}
  - {case: a password ignores the grace period, set: {spec.account.credentialType: Password, spec.account.rotation: {interval: 1h, gracePeriod: 2h}}, admitted: true}
  - {case: an application credential, set: {spec.account.credentialType: ApplicationCredential}, admitted: true, reads: {spec.account.rotation: null}}
  - {case: days for an application credential, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {interval: 30d}}, refused: "use hours: 720h", field: spec.account.rotation.interval}
  - {case: days of grace, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {gracePeriod: 1d}}, refused: "use hours: 24h", field: spec.account.rotation.gracePeriod}
  - {case: both default durations, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled}}, admitted: true}
  - {case: a short schedule, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled, interval: 3m, gracePeriod: 2m}}, admitted: true}
  - {case: a grace period without a schedule, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled, interval: 0s, gracePeriod: 1000h}}, admitted: true}
  - {case: a grace period as long as the interval, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled, interval: 1h, gracePeriod: 60m}}, refused: rotation.gracePeriod must be shorter than rotation.interval, field: spec.account.rotation}
  - {case: an interval as long as the default grace period, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled, interval: 24h}}, refused: set gracePeriod too, field: spec.account.rotation}
  - {case: an interval above the default grace period, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled, interval: 24h1s}}, admitted: true}
  - {case: a grace period as long as the default interval, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled, gracePeriod: 720h}}, refused: rotation.gracePeriod must be shorter than rotation.interval, field: spec.account.rotation}
  - {case: a grace period below the default interval, set: {spec.account.credentialType: ApplicationCredential, spec.account.rotation: {mode: Scheduled, gracePeriod: 719h59m}}, admitted: true}
  # secret
  - {case: every format, set: {spec.secret: &secret {cloudName: "my cloud", formats: [Env, CloudConf], caFile: /etc/ca}}, admitted: true, reads: {spec.secret: *secret}}
  - {case: a format twice, set: {spec.secret: {formats: [Env, Env]}}, refused: Duplicate value, field: "spec.secret.formats[1]"}
  - {case: the format of a database, set: {spec.secret: {formats: [URL]}}, refused: Unsupported value, field: "spec.secret.formats[0]"}
  - {case: an empty cloud name, set: {spec.secret: {cloudName: ""}}, refused: at least 1 chars long, field: spec.secret.cloudName}
  - {case: a cloud name of 256 bytes, set: {spec.secret: {cloudName: !times [256, a]}}, refused: Too long, field: spec.secret.cloudName}
  - {case: a relative path of the CA file, set: {spec.secret: {caFile: certs/ca}}, refused: should match, field: spec.secret.caFile}
  - {case: a line break in the path of the CA file, set: {spec.secret: {caFile: "/a\nb"}}, refused: should match, field: spec.secret.caFile}
  - {case: a path of 1025 bytes, set: {spec.secret: {caFile: !times [1024, a, /]}}, refused: Too long, field: spec.secret.caFile}
  - {case: a Secret without an account, set: {spec.secret: {formats: [Env]}}, unset: [spec.account], refused: spec.secret needs spec.account, field: spec}

update:
  - {case: nothing changed, admitted: true}
  - {case: 14 a label, set: {metadata.labels: {a: b}}, admitted: true}
  - {case: a finalizer, set: {metadata.finalizers: [c5c3.io/keystoneservice-teardown]}, admitted: true}
  # Mutable fields
  - {case: consent in both blocks, set: {spec.catalog.adopt: true, spec.account.adopt: true}, admitted: true}
  - {case: another URL, set: {spec.catalog.endpoints.0.url: "http://elsewhere:9292"}, admitted: true}
  - {case: another interface, set: {spec.catalog.endpoints.0.interface: internal}, admitted: true}
  - {case: one endpoint more, set: {spec.catalog.endpoints.1: {interface: internal, url: "http://b"}}, admitted: true}
  - {case: no endpoint any more, unset: [spec.catalog.endpoints], admitted: true}
  - {case: other roles, set: {spec.account.roles: [reader, member]}, admitted: true}
  - {case: no role any more, unset: [spec.account.roles], admitted: true}
  - {case: a rotation, set: {spec.account.rotation: {mode: Scheduled}}, admitted: true}
  - {case: to an application credential, set: {spec.account.credentialType: ApplicationCredential}, admitted: true}
  - {case: back to a password, stored: {spec.account.credentialType: ApplicationCredential}, unset: [spec.account.credentialType], admitted: true}
  - {case: to an application credential with too short an interval, stored: {spec.account.rotation.interval: 1h}, set: {spec.account.credentialType: ApplicationCredential}, refused: rotation.gracePeriod must be shorter than rotation.interval, field: spec.account.rotation}
  - {case: a catalog block added, stored: {spec.catalog: null}, set: {spec.catalog: {serviceType: image, serviceName: other}}, admitted: true}
  - {case: an account block added, stored: {spec.account: null}, set: {spec.account: {userName: other, domainName: Other, project: {name: a, create: true}}}, admitted: true}
  - {case: a catalog block removed, stored: {spec.catalog.serviceName: explicit}, unset: [spec.catalog], admitted: true}
  - {case: an account block removed, stored: {spec.account.userName: explicit, spec.account.domainName: Other}, unset: [spec.account], admitted: true}
  - {case: one block for the other, stored: {spec.account: null}, unset: [spec.catalog], set: {spec.account: {project: {name: a}}}, admitted: true}
  - {case: both blocks removed, unset: [spec.catalog, spec.account], refused: at least one of spec.catalog or spec.account must be set, field: spec}
  # Value rules hold on an update, too
  - {case: a comma added to a role, set: {spec.account.roles.0: "a,b"}, refused: should match, field: "spec.account.roles[0]"}
  - {case: a URL that gains an escape, set: {spec.catalog.endpoints.0.url: "https://a/a%2Fb"}, refused: a placeholder that Keystone cannot expand, field: "spec.catalog.endpoints[0].url"}
  - {case: a URL that loses its host, set: {spec.catalog.endpoints.0.url: "https://:9292"}, refused: url must be an absolute http or https URL with a host, field: "spec.catalog.endpoints[0].url"}
  # controlPlaneRef; test_own_namespace.py covers references to the object's own namespace
  - {case: 15 another reference name, set: {spec.controlPlaneRef.name: other}, refused: "controlPlaneRef.name is immutable; delete and re-create the KeystoneService to move it to another ControlPlane", field: spec.controlPlaneRef}
  - {case: 16 another reference namespace, set: {spec.controlPlaneRef.namespace: other}, refused: "controlPlaneRef.namespace is immutable; delete and re-create the KeystoneService to move it to another ControlPlane", field: ""}
  - {case: a reference namespace removed, unset: [spec.controlPlaneRef.namespace], refused: controlPlaneRef.namespace is immutable, field: ""}
  - {case: a reference namespace added, stored: {spec.controlPlaneRef: {name: cp}}, set: {spec.controlPlaneRef.namespace: other}, refused: controlPlaneRef.namespace is immutable, field: ""}
  # serviceType and serviceName
  - {case: 17 another type, set: {spec.catalog.serviceType: volume}, refused: serviceType is immutable; delete and re-create the KeystoneService to register another type, field: spec.catalog.serviceType}
  - {case: the effective service name materialised, set: {spec.catalog.serviceName: images}, admitted: true}
  - {case: the effective service name left to the default again, stored: {spec.catalog.serviceName: images}, unset: [spec.catalog.serviceName], admitted: true}
  - {case: 18 another service name where none was, set: {spec.catalog.serviceName: other}, refused: serviceName is immutable; delete and re-create the KeystoneService to rename its catalog entry, field: spec.catalog.serviceName}
  - {case: 24 another service name, stored: {spec.catalog.serviceName: first}, set: {spec.catalog.serviceName: second}, refused: serviceName is immutable, field: spec.catalog.serviceName}
  - {case: another service name by case alone, set: {spec.catalog.serviceName: Images}, refused: serviceName is immutable, field: spec.catalog.serviceName}
  - {case: a service name removed, stored: {spec.catalog.serviceName: first}, unset: [spec.catalog.serviceName], refused: serviceName is immutable, field: spec.catalog.serviceName}
  # userName and domainName
  - {case: the effective user name materialised, set: {spec.account.userName: images}, admitted: true}
  - {case: the effective user name left to the default again, stored: {spec.account.userName: images}, unset: [spec.account.userName], admitted: true}
  - {case: 19 another user name where none was, set: {spec.account.userName: other}, refused: userName is immutable; delete and re-create the KeystoneService to rename its user, field: spec.account.userName}
  - {case: another user name, stored: {spec.account.userName: first}, set: {spec.account.userName: second}, refused: userName is immutable, field: spec.account.userName}
  - {case: a user name removed, stored: {spec.account.userName: first}, unset: [spec.account.userName], refused: userName is immutable, field: spec.account.userName}
  # The admin domain may change in place, so even writing it out is a change.
  - {case: 20 a domain name added, set: {spec.account.domainName: Default}, refused: domainName is immutable; delete and re-create the KeystoneService to move its account to another domain, field: spec.account.domainName}
  - {case: 25 another domain name, stored: {spec.account.domainName: first}, set: {spec.account.domainName: second}, refused: domainName is immutable, field: spec.account.domainName}
  - {case: a domain name removed, stored: {spec.account.domainName: first}, unset: [spec.account.domainName], refused: domainName is immutable, field: spec.account.domainName}
  # project
  - {case: 21 a project to be created instead, set: {spec.account.project.create: true}, refused: project.create is immutable; delete and re-create the KeystoneService to change who owns the project, field: spec.account.project}
  - {case: a created project to be referenced instead, stored: {spec.account.project.create: true}, set: {spec.account.project.create: false}, refused: project.create is immutable, field: spec.account.project}
  - {case: a created project no longer said to be, stored: {spec.account.project.create: true}, unset: [spec.account.project.create], refused: project.create is immutable, field: spec.account.project}
  - {case: false written out, set: {spec.account.project.create: false}, admitted: true}
  - {case: false left out again, stored: {spec.account.project.create: false}, unset: [spec.account.project.create], admitted: true}
  - {case: 22 another project, set: {spec.account.project.name: other}, refused: project.name is immutable; delete and re-create the KeystoneService to use another project, field: spec.account.project.name}
  - {case: 23 explicit names left alone, stored: {spec.catalog.serviceName: first, spec.account.userName: second, spec.account.domainName: third}, set: {metadata.labels: {a: b}}, admitted: true}

status:
  - {case: all of it, admitted: true, set: {status: &status {observedGeneration: 1, catalog: {serviceID: abc, endpoints: [{interface: public, id: def}]}, account: {secretName: images-credentials, userID: abc, projectID: def, passwordGeneration: 2, lastPasswordRotation: "2026-01-01T00:00:00Z"}, conditions: [{type: Ready, status: "True", reason: AllReady, message: "", observedGeneration: 1, lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, reads: {status.catalog.serviceID: abc, status.catalog.endpoints.0.id: def, status.account.passwordGeneration: 2, status.conditions.0.reason: AllReady}}
  - {case: rotation times, admitted: true, set: {status.account: &rotating {scheduledFrom: "2026-01-01T00:00:00Z", nextPasswordRotation: "2026-01-31T00:00:00Z", applicationCredential: {credentialID: a, credentialGeneration: 2, credentialExpiresAt: "2026-02-01T00:00:00Z", lastRotation: "2026-01-01T00:00:00Z", nextRotation: "2026-01-31T00:00:00Z", previousCredentialID: b, previousCredentialGeneration: 1, previousCredentialDeleteAt: "2026-01-02T00:00:00Z"}}}, reads: {status.account: *rotating}}
  - {case: nothing known yet, admitted: true, set: {status: {catalog: {endpoints: [{interface: public}, {interface: admin, id: ""}]}, account: {secretName: images-credentials, userID: ""}}}}
  - {case: spec left alone, admitted: true, set: {status: *status, spec.catalog.serviceName: other}, reads: {spec.catalog.serviceName: null}}
  - {case: an endpoint row without its interface, set: {status: *status}, unset: [status.catalog.endpoints.0.interface], refused: Required value, field: "status.catalog.endpoints[0].interface"}
  - {case: an endpoint row of no interface, set: {status: *status, status.catalog.endpoints.0.interface: private}, refused: Unsupported value, field: "status.catalog.endpoints[0].interface"}
  - {case: two endpoint rows of one interface, set: {status: *status, status.catalog.endpoints.1: {interface: public}}, refused: Duplicate value, field: "status.catalog.endpoints[1]"}
  - {case: an endpoint id of 1025 bytes, set: {status: *status, status.catalog.endpoints.0.id: !times [1025, a]}, refused: Too long, field: "status.catalog.endpoints[0].id"}
  - {case: a service id of 1025 bytes, set: {status: *status, status.catalog.serviceID: !times [1025, a]}, refused: Too long, field: status.catalog.serviceID}
  - {case: a user id of 1025 bytes, set: {status: *status, status.account.userID: !times [1025, a]}, refused: Too long, field: status.account.userID}
  - {case: a project id of 1025 bytes, set: {status: *status, status.account.projectID: !times [1025, a]}, refused: Too long, field: status.account.projectID}
  - {case: a generation that is no number, set: {status: *status, status.account.passwordGeneration: two}, refused: must be of type integer, field: status.account.passwordGeneration}
  - {case: a rotation time that is none, set: {status: *status, status.account.lastPasswordRotation: today}, refused: must be of type date-time, field: status.account.lastPasswordRotation}
  - {case: a status word that is none, set: {status: *status, status.conditions.0.status: Maybe}, refused: Unsupported value, field: "status.conditions[0].status"}
  - {case: a reason that is no word, set: {status: *status, status.conditions.0.reason: two words}, refused: should match, field: "status.conditions[0].reason"}
  - {case: a message of 32769 bytes, set: {status: *status, status.conditions.0.message: !times [32769, a]}, refused: Too long, field: "status.conditions[0].message"}
  - {case: two conditions of one type, set: {status: *status, status.conditions.1: {type: Ready, status: "False", reason: NotAllReady, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}}, refused: Duplicate value, field: "status.conditions[1]"}
