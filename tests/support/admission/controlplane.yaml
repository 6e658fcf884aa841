# The subset in deploy/crds/upstream. CobaltCore checks some of these rules in a webhook; here all are CEL.
plural: controlplanes
base:
  apiVersion: c5c3.io/v1alpha1
  kind: ControlPlane
  metadata: {name: cp}
  spec: &managed
    openStackRelease: "2025.2"
    infrastructure:
      database: {clusterRef: {name: openstack-db}, database: keystone, secretRef: {name: keystone-db}}
      cache: {backend: dogpile.cache.pymemcache, clusterRef: {name: openstack-memcached}}
    services: {keystone: {replicas: 3}}
    korc:
      adminCredential:
        applicationCredential: {rotation: {mode: Manual}}
        cloudCredentialsRef: {}
        passwordSecretRef: {name: keystone-admin}
    namespaceAssignments:
      - {namespace: team-a, allowedRoles: [member]}

create:
  - case: the base
    admitted: true
    reads:
      spec.region: RegionOne
      spec.korc.adminCredential.cloudCredentialsRef.cloudName: admin
      spec.korc.adminCredential.cloudCredentialsRef.secretName: k-orc-clouds-yaml
      spec.korc.adminCredential.domainName: Default
      spec.korc.adminCredential.projectName: admin
      spec.services.keystone.mode: Managed
      spec.infrastructure.database.replicas: 3
      # Not in the subset: kept as it was written.
      spec.infrastructure.cache.backend: dogpile.cache.pymemcache
      spec.services.keystone.replicas: 3
      spec.korc.adminCredential.applicationCredential.rotation.mode: Manual
  - {case: an External plane, unset: [spec.infrastructure], set: {spec.services.keystone: &external {mode: External, external: {authURL: "https://keystone.example.com/v3"}}}, admitted: true, reads: {spec.services.keystone.external.endpointType: public}}
  - {case: no spec, unset: [spec], refused: Required value, field: spec}
  - {case: no release, unset: [spec.openStackRelease], refused: Required value, field: spec.openStackRelease}
  - {case: a release that is none, set: {spec.openStackRelease: zed}, refused: should match, field: spec.openStackRelease}
  - {case: a comma in the region, set: {spec.region: "a,b"}, refused: should match, field: spec.region}
  # secretStoreRef
  - {case: a store by name, set: {spec.secretStoreRef: {name: openbao}}, admitted: true, reads: {spec.secretStoreRef.kind: ClusterSecretStore}}
  - {case: a store without a name, set: {spec.secretStoreRef: {kind: SecretStore}}, refused: Required value, field: spec.secretStoreRef.name}
  - {case: a store of an unknown kind, set: {spec.secretStoreRef: {kind: Vault, name: a}}, refused: Unsupported value, field: spec.secretStoreRef.kind}
  # infrastructure
  - {case: a Managed plane without infrastructure, unset: [spec.infrastructure], refused: infrastructure is required, field: spec}
  - {case: an External plane with infrastructure, set: {spec.services.keystone: *external}, refused: and forbidden when services.keystone.mode is External, field: spec}
  - {case: neither services nor infrastructure, unset: [spec.services, spec.infrastructure], refused: infrastructure is required, field: spec}
  - {case: a database elsewhere, set: {spec.infrastructure.database: {host: db.example.com, port: 3306, database: keystone, secretRef: {name: a}}}, admitted: true}
  - {case: a database both here and elsewhere, set: {spec.infrastructure.database.host: db.example.com}, refused: exactly one of clusterRef or host must be set, field: spec.infrastructure.database}
  - {case: a database nowhere, unset: [spec.infrastructure.database.clusterRef], refused: exactly one of clusterRef or host must be set, field: spec.infrastructure.database}
  - {case: dynamic credentials elsewhere, set: {spec.infrastructure.database: {host: db.example.com, credentialsMode: Dynamic}}, refused: credentialsMode Dynamic requires clusterRef, field: spec.infrastructure.database}
  - {case: dynamic credentials here, set: {spec.infrastructure.database.credentialsMode: Dynamic}, admitted: true}
  - {case: credentials of an unknown mode, set: {spec.infrastructure.database.credentialsMode: Rotating}, refused: Unsupported value, field: spec.infrastructure.database.credentialsMode}
  - {case: a host that is none, set: {spec.infrastructure.database: {host: "db example"}}, refused: should match, field: spec.infrastructure.database.host}
  - {case: port 0, set: {spec.infrastructure.database.port: 0}, refused: greater than or equal to 1, field: spec.infrastructure.database.port}
  - {case: port 65536, set: {spec.infrastructure.database.port: 65536}, refused: less than or equal to 65535, field: spec.infrastructure.database.port}
  - {case: a schema with a dash, set: {spec.infrastructure.database.database: key-stone}, refused: should match, field: spec.infrastructure.database.database}
  - {case: a schema of 65 bytes, set: {spec.infrastructure.database.database: !times [65, a]}, refused: Too long, field: spec.infrastructure.database.database}
  - {case: a TLS mode that is none, set: {spec.infrastructure.database.tls: {mode: always}}, refused: Unsupported value, field: spec.infrastructure.database.tls.mode}
  - {case: TLS with its Secrets, set: {spec.infrastructure.database.tls: {mode: verify-full, caBundleSecretRef: {name: a}, clientCertSecretRef: {name: b}}}, admitted: true}
  - {case: a published endpoint, set: {spec.infrastructure.publishedDatabaseEndpoint: "db.example.com:3306"}, admitted: true}
  - {case: a published IPv6 endpoint, set: {spec.infrastructure.publishedDatabaseEndpoint: "[2001:db8::1]:65535"}, admitted: true}
  - {case: a published endpoint without a port, set: {spec.infrastructure.publishedDatabaseEndpoint: db.example.com}, refused: should match, field: spec.infrastructure.publishedDatabaseEndpoint}
  - {case: a published endpoint with port 0, set: {spec.infrastructure.publishedDatabaseEndpoint: "db.example.com:0"}, refused: should match, field: spec.infrastructure.publishedDatabaseEndpoint}
  - {case: a published endpoint with port 65536, set: {spec.infrastructure.publishedDatabaseEndpoint: "db.example.com:65536"}, refused: should match, field: spec.infrastructure.publishedDatabaseEndpoint}
  - {case: a published IPv6 endpoint without brackets, set: {spec.infrastructure.publishedDatabaseEndpoint: "2001:db8::1:3306"}, refused: should match, field: spec.infrastructure.publishedDatabaseEndpoint}
  # Keystone
  - {case: a mode that is none, set: {spec.services.keystone.mode: Shared}, refused: Unsupported value, field: spec.services.keystone.mode}
  - {case: External without its block, unset: [spec.infrastructure], set: {spec.services.keystone: {mode: External}}, refused: services.keystone.external is required, field: spec.services.keystone}
  - {case: Managed with the External block, set: {spec.services.keystone.external: {authURL: "https://a/v3"}}, refused: and forbidden otherwise, field: spec.services.keystone}
  - {case: External without an address, unset: [spec.infrastructure], set: {spec.services.keystone: {mode: External, external: {}}}, refused: Required value, field: spec.services.keystone.external.authURL}
  - {case: External at an address that is none, unset: [spec.infrastructure], set: {spec.services.keystone: {mode: External, external: {authURL: keystone}}}, refused: should match, field: spec.services.keystone.external.authURL}
  - {case: External by endpoints that are none, unset: [spec.infrastructure], set: {spec.services.keystone: {mode: External, external: {authURL: "https://a", endpointType: private}}}, refused: Unsupported value, field: spec.services.keystone.external.endpointType}
  - {case: a CA without a name, unset: [spec.infrastructure], set: {spec.services.keystone: {mode: External, external: {authURL: "https://a", caBundleSecretRef: {}}}}, refused: Required value, field: spec.services.keystone.external.caBundleSecretRef.name}
  - {case: a public endpoint that is no address, set: {spec.services.keystone.publicEndpoint: keystone}, refused: should match, field: spec.services.keystone.publicEndpoint}
  - {case: a dedicated database both here and elsewhere, set: {spec.services.keystone.dedicatedBackingServices: {database: {clusterRef: {name: a}, host: b}}}, refused: exactly one of clusterRef or host must be set, field: spec.services.keystone.dedicatedBackingServices.database}
  - {case: a namespace of its own, set: {spec.services.keystone.namespace: {name: keystone}}, admitted: true, reads: {spec.services.keystone.namespace.lifecycle: Managed}}
  - {case: a namespace that is no label, set: {spec.services.glance.namespace: {name: Glance}}, refused: should match, field: spec.services.glance.namespace.name}
  - {case: a namespace without a name, set: {spec.services.horizon.namespace: {}}, refused: Required value, field: spec.services.horizon.namespace.name}
  - {case: a namespace of an unknown lifecycle, set: {spec.services.barbican.namespace: {name: a, lifecycle: Shared}}, refused: Unsupported value, field: spec.services.barbican.namespace.lifecycle}
  - {case: a namespace of neutron that is no label, set: {spec.services.neutron.namespace: {name: Bad_NS}}, refused: should match, field: spec.services.neutron.namespace.name}
  - {case: a namespace of cinder that is no label, set: {spec.services.cinder.namespace: {name: Bad_NS}}, refused: should match, field: spec.services.cinder.namespace.name}
  - {case: a namespace of nova that is no label, set: {spec.services.nova.namespace: {name: Bad_NS}}, refused: should match, field: spec.services.nova.namespace.name}
  - {case: a namespace of an unlisted service, set: {spec.services.octavia.namespace: {name: lb}}, admitted: true, reads: {spec.services.octavia.namespace.name: lb}}
  - {case: a CA of a placed Keystone without a name, set: {spec.services.keystone.caBundleSecretRef: {}}, refused: Required value, field: spec.services.keystone.caBundleSecretRef.name}
  - {case: a cluster that is no name, set: {spec.services.keystone.targetClusterRef: {name: Edge_1}}, refused: should match, field: spec.services.keystone.targetClusterRef.name}
  # Who may order
  - {case: registration namespaces, set: {spec.korc.serviceRegistrations: {allowedNamespaces: !numbered [2000, "ns-{}"]}}, admitted: true}
  - {case: 2001 registration namespaces, set: {spec.korc.serviceRegistrations: {allowedNamespaces: !numbered [2001, "ns-{}"]}}, refused: must have at most 2000 items, field: spec.korc.serviceRegistrations.allowedNamespaces}
  - {case: a registration namespace twice, set: {spec.korc.serviceRegistrations: {allowedNamespaces: [a, a]}}, refused: Duplicate value, field: "spec.korc.serviceRegistrations.allowedNamespaces[1]"}
  - {case: a registration namespace that is no label, set: {spec.korc.serviceRegistrations: {allowedNamespaces: [Team_A]}}, refused: should match, field: "spec.korc.serviceRegistrations.allowedNamespaces[0]"}
  - {case: no assignments, unset: [spec.namespaceAssignments], admitted: true}
  - {case: 2000 assignments, set: {spec.namespaceAssignments: !numbered [2000, {namespace: "ns-{}", targetClusterRef: {name: edge-1}, allowedRoles: [member, reader]}]}, admitted: true}
  - {case: 2001 assignments, set: {spec.namespaceAssignments: !numbered [2001, {namespace: "ns-{}"}]}, refused: must have at most 2000 items, field: spec.namespaceAssignments}
  - {case: an assignment of no namespace, set: {spec.namespaceAssignments: [{allowedRoles: [member]}]}, refused: Required value, field: "spec.namespaceAssignments[0].namespace"}
  - {case: an assignment of a namespace that is no label, set: {spec.namespaceAssignments: [{namespace: Team_A}]}, refused: should match, field: "spec.namespaceAssignments[0].namespace"}
  - {case: an assignment on a cluster without a name, set: {spec.namespaceAssignments: [{namespace: a, targetClusterRef: {}}]}, refused: Required value, field: "spec.namespaceAssignments[0].targetClusterRef.name"}
  - {case: an allowed project, set: {spec.namespaceAssignments: [{namespace: a, allowedProjects: [{name: books, domainName: corp, id: 0123456789abcdef0123456789abcdef}]}]}, admitted: true}
  - {case: an allowed project without an id, set: {spec.namespaceAssignments: [{namespace: a, allowedProjects: [{name: books, domainName: corp}]}]}, refused: Required value, field: "spec.namespaceAssignments[0].allowedProjects[0].id"}
  - {case: an allowed project without a domain, set: {spec.namespaceAssignments: [{namespace: a, allowedProjects: [{name: books, id: 0123456789abcdef0123456789abcdef}]}]}, refused: Required value, field: "spec.namespaceAssignments[0].allowedProjects[0].domainName"}
  - {case: an allowed project whose id is a name, set: {spec.namespaceAssignments: [{namespace: a, allowedProjects: [{name: books, domainName: corp, id: books}]}]}, refused: should match, field: "spec.namespaceAssignments[0].allowedProjects[0].id"}
  - {case: quotas of all services, set: {spec.namespaceAssignments: [{namespace: a, quotas: {compute: {cores: 0, ram: -1}, volume: {"gigabytes_ssd.fast a=b": 2147483647}, network: {router: 1}}}]}, admitted: true}
  - {case: quotas of a misspelled service, set: {spec.namespaceAssignments: [{namespace: a, quotas: {volumes: {gigabytes: 1}}}]}, refused: has the unknown keys, field: ""}
  - {case: a compute quota below -1, set: {spec.namespaceAssignments: [{namespace: a, quotas: {compute: {a: -2}}}]}, refused: greater than or equal to -1, field: "spec.namespaceAssignments[0].quotas.compute.a"}
  - {case: a compute quota above 32 bits, set: {spec.namespaceAssignments: [{namespace: a, quotas: {compute: {a: 2147483648}}}]}, refused: less than or equal to 2147483647, field: "spec.namespaceAssignments[0].quotas.compute.a"}
  - {case: a compute quota with a unit, set: {spec.namespaceAssignments: [{namespace: a, quotas: {compute: {a: 100Gi}}}]}, refused: must be of type integer, field: "spec.namespaceAssignments[0].quotas.compute.a"}
  - {case: 64 compute quotas, set: {spec.namespaceAssignments: [{namespace: a, quotas: {compute: !keys [64, 1]}}]}, admitted: true}
  - {case: 65 compute quotas, set: {spec.namespaceAssignments: [{namespace: a, quotas: {compute: !keys [65, 1]}}]}, refused: must have at most 64 items, field: "spec.namespaceAssignments[0].quotas.compute"}
  - {case: a volume quota below -1, set: {spec.namespaceAssignments: [{namespace: a, quotas: {volume: {a: -2}}}]}, refused: greater than or equal to -1, field: "spec.namespaceAssignments[0].quotas.volume.a"}
  - {case: a volume quota above 32 bits, set: {spec.namespaceAssignments: [{namespace: a, quotas: {volume: {a: 2147483648}}}]}, refused: less than or equal to 2147483647, field: "spec.namespaceAssignments[0].quotas.volume.a"}
  - {case: a volume quota with a unit, set: {spec.namespaceAssignments: [{namespace: a, quotas: {volume: {a: 100Gi}}}]}, refused: must be of type integer, field: "spec.namespaceAssignments[0].quotas.volume.a"}
  - {case: 64 volume quotas, set: {spec.namespaceAssignments: [{namespace: a, quotas: {volume: !keys [64, 1]}}]}, admitted: true}
  - {case: 65 volume quotas, set: {spec.namespaceAssignments: [{namespace: a, quotas: {volume: !keys [65, 1]}}]}, refused: must have at most 64 items, field: "spec.namespaceAssignments[0].quotas.volume"}
  - {case: a network quota below -1, set: {spec.namespaceAssignments: [{namespace: a, quotas: {network: {a: -2}}}]}, refused: greater than or equal to -1, field: "spec.namespaceAssignments[0].quotas.network.a"}
  - {case: a network quota above 32 bits, set: {spec.namespaceAssignments: [{namespace: a, quotas: {network: {a: 2147483648}}}]}, refused: less than or equal to 2147483647, field: "spec.namespaceAssignments[0].quotas.network.a"}
  - {case: a network quota with a unit, set: {spec.namespaceAssignments: [{namespace: a, quotas: {network: {a: 100Gi}}}]}, refused: must be of type integer, field: "spec.namespaceAssignments[0].quotas.network.a"}
  - {case: 64 network quotas, set: {spec.namespaceAssignments: [{namespace: a, quotas: {network: !keys [64, 1]}}]}, admitted: true}
  - {case: 65 network quotas, set: {spec.namespaceAssignments: [{namespace: a, quotas: {network: !keys [65, 1]}}]}, refused: must have at most 64 items, field: "spec.namespaceAssignments[0].quotas.network"}
  - {case: quota URLs of all services, set: {spec.quotaEndpoints: {compute: "https://nova:8774/v2.1", volume: "https://[fd00::1]/volume/v3/0123", network: "http://neutron:9696"}}, admitted: true}
  - {case: a quota URL of a misspelled service, set: {spec.quotaEndpoints: {nova: "https://nova"}}, refused: has the unknown keys, field: ""}
  - {case: a compute URL that is a placeholder, set: {spec.quotaEndpoints: {compute: URL}}, refused: should match, field: spec.quotaEndpoints.compute}
  - {case: a compute URL that is too long, set: {spec.quotaEndpoints: {compute: !times [2048, a, "https://"]}}, refused: Too long, field: spec.quotaEndpoints.compute}
  - {case: a volume URL with a user, set: {spec.quotaEndpoints: {volume: "https://admin@cinder/v3"}}, refused: should match, field: spec.quotaEndpoints.volume}
  - {case: a volume URL that is too long, set: {spec.quotaEndpoints: {volume: !times [2048, a, "https://"]}}, refused: Too long, field: spec.quotaEndpoints.volume}
  - {case: a network URL with a query, set: {spec.quotaEndpoints: {network: "https://neutron/?a=b"}}, refused: should match, field: spec.quotaEndpoints.network}
  - {case: a network URL that is too long, set: {spec.quotaEndpoints: {network: !times [2048, a, "https://"]}}, refused: Too long, field: spec.quotaEndpoints.network}
  - {case: quotas of single projects, set: {spec.namespaceAssignments: [{namespace: a, retainProjects: true, projectQuotas: {"Maps Prod": {compute: {cores: 80}}, other: {}}}]}, admitted: true}
  - {case: a project's name without a value, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {archive: null}}]}, admitted: true, reads: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {archive: {}}}]}}
  - {case: a compute quota below -1 for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {compute: {a: -2}}}}]}, refused: greater than or equal to -1, field: "spec.namespaceAssignments[0].projectQuotas.p.compute.a"}
  - {case: a compute quota above 32 bits for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {compute: {a: 2147483648}}}}]}, refused: less than or equal to 2147483647, field: "spec.namespaceAssignments[0].projectQuotas.p.compute.a"}
  - {case: a compute quota with a unit for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {compute: {a: 100Gi}}}}]}, refused: must be of type integer, field: "spec.namespaceAssignments[0].projectQuotas.p.compute.a"}
  - {case: 65 compute quotas for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {compute: !keys [65, 1]}}}]}, refused: must have at most 64 items, field: "spec.namespaceAssignments[0].projectQuotas.p.compute"}
  - {case: a volume quota below -1 for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {volume: {a: -2}}}}]}, refused: greater than or equal to -1, field: "spec.namespaceAssignments[0].projectQuotas.p.volume.a"}
  - {case: a volume quota above 32 bits for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {volume: {a: 2147483648}}}}]}, refused: less than or equal to 2147483647, field: "spec.namespaceAssignments[0].projectQuotas.p.volume.a"}
  - {case: a volume quota with a unit for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {volume: {a: 100Gi}}}}]}, refused: must be of type integer, field: "spec.namespaceAssignments[0].projectQuotas.p.volume.a"}
  - {case: 65 volume quotas for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {volume: !keys [65, 1]}}}]}, refused: must have at most 64 items, field: "spec.namespaceAssignments[0].projectQuotas.p.volume"}
  - {case: a network quota below -1 for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {network: {a: -2}}}}]}, refused: greater than or equal to -1, field: "spec.namespaceAssignments[0].projectQuotas.p.network.a"}
  - {case: a network quota above 32 bits for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {network: {a: 2147483648}}}}]}, refused: less than or equal to 2147483647, field: "spec.namespaceAssignments[0].projectQuotas.p.network.a"}
  - {case: a network quota with a unit for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {network: {a: 100Gi}}}}]}, refused: must be of type integer, field: "spec.namespaceAssignments[0].projectQuotas.p.network.a"}
  - {case: 65 network quotas for one project, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: {p: {network: !keys [65, 1]}}}]}, refused: must have at most 64 items, field: "spec.namespaceAssignments[0].projectQuotas.p.network"}
  - {case: quotas of 65 projects, set: {spec.namespaceAssignments: [{namespace: a, projectQuotas: !keys [65, {}]}]}, refused: must have at most 64 items, field: "spec.namespaceAssignments[0].projectQuotas"}
  - {case: quotas of single projects under a prefix, set: {spec.namespaceAssignments: [{namespace: "pr-*", projectQuotas: {p: {}}}]}, refused: a prefix cannot have projectQuotas, field: "spec.namespaceAssignments[0].projectQuotas"}
  - {case: one namespace on three clusters, set: {spec.namespaceAssignments: [{namespace: a}, {namespace: a, targetClusterRef: {name: edge-1}}, {namespace: a, targetClusterRef: {name: edge-2}}]}, admitted: true}
  - {case: one namespace twice, set: {spec.namespaceAssignments: [{namespace: a}, {namespace: b}, {namespace: a}]}, admitted: true}
  - {case: an allowed role twice, set: {spec.namespaceAssignments: [{namespace: a, allowedRoles: [r, r]}]}, refused: Duplicate value, field: "spec.namespaceAssignments[0].allowedRoles[1]"}
  - {case: a comma in an allowed role, set: {spec.namespaceAssignments: [{namespace: a, allowedRoles: ["a,b"]}]}, refused: should match, field: "spec.namespaceAssignments[0].allowedRoles[0]"}
  - {case: assignments of an External plane, unset: [spec.infrastructure], set: {spec.services.keystone: *external, spec.namespaceAssignments: [{namespace: a, allowCatalogEntries: true}]}, admitted: true}

update:
  - {case: another assignment, set: {spec.namespaceAssignments: [{namespace: team-b}]}, admitted: true}
  - {case: another admin domain, set: {spec.korc.adminCredential.domainName: Other}, admitted: true}
  - {case: another region, set: {spec.region: RegionTwo}, refused: region is immutable, field: spec.region}
  - {case: Keystone placed on a cluster, set: {spec.services.keystone.targetClusterRef: {name: edge-1}}, refused: targetClusterRef is immutable, field: spec.services.keystone}
  - {case: Keystone moved to another cluster, stored: {spec.services.keystone.targetClusterRef: {name: edge-1}}, set: {spec.services.keystone.targetClusterRef.name: edge-2}, refused: targetClusterRef is immutable, field: spec.services.keystone.targetClusterRef}
  - {case: Keystone moved back home, stored: {spec.services.keystone.targetClusterRef: {name: edge-1}}, unset: [spec.services.keystone.targetClusterRef], refused: targetClusterRef is immutable, field: spec.services.keystone}

status:
  - {case: more than the subset knows, admitted: true, set: {status: {observedGeneration: 3, updatePhase: Idle, services: {keystone: {ready: true}}, conditions: [{type: AdminCredentialReady, status: "False", reason: WaitingForKORC, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, reads: {status.services.keystone.ready: true, status.updatePhase: Idle, status.conditions.0.reason: WaitingForKORC}}
