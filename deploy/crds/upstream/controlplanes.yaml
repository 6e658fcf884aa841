# The part of CobaltCore's ControlPlane that this product reads. The chart installs it with planes.serve. Where CobaltCore
# operator runs, its own CRD rules. Whatever is not listed here is kept as it is, so that a full ControlPlane is admitted and read back unharmed.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: controlplanes.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: ControlPlane
    listKind: ControlPlaneList
    plural: controlplanes
    singular: controlplane
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: Release, type: string, jsonPath: .spec.openStackRelease}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: One OpenStack control plane. Orders name it, and its spec says which namespaces may order from it.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: Version of this API, c5c3.io/v1alpha1.
              type: string
            kind:
              description: Kind of this object, ControlPlane.
              type: string
            metadata:
              type: object
            spec:
              description: What the plane consists of and whom it serves.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              required: [openStackRelease]
              properties:
                openStackRelease:
                  description: The OpenStack release, such as 2025.2. Only CobaltCore uses the value.
                  type: string
                  pattern: ^\d{4}\.[12]$
                region:
                  description: The Keystone region that tenants receive. It cannot be changed.
                  type: string
                  minLength: 1
                  maxLength: 255
                  pattern: ^[^,]+$
                  default: RegionOne
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: region is immutable
                secretStoreRef:
                  description: >-
                    The store of External Secrets that leads to OpenBao. Without it, each namespace uses its own
                    SecretStore openbao-tenant-store.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  required: [name]
                  properties:
                    kind:
                      description: The kind of the store. A SecretStore must exist in each namespace that uses it.
                      type: string
                      enum: [ClusterSecretStore, SecretStore]
                      default: ClusterSecretStore
                    name:
                      description: The store's metadata.name.
                      type: string
                      minLength: 1
                infrastructure:
                  description: The database and the broker. Forbidden with an External Keystone, and required otherwise.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    database:
                      description: The database server on which tenants order schemas.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties: &database
                        clusterRef:
                          description: A MariaDB of mariadb-operator, in the plane's namespace. Set either this or host. Databases can be ordered only with this.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The MariaDB's metadata.name.
                              type: string
                        host:
                          description: For CobaltCore, the address of a database server outside the cluster.
                          type: string
                          minLength: 1
                          pattern: ^[a-zA-Z0-9._:-]+$
                        port:
                          description: For CobaltCore, the port of host. The default is 3306.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                        database:
                          description: The name of Keystone's own schema, which tenants cannot order. The default is keystone.
                          type: string
                          minLength: 1
                          maxLength: 64
                          pattern: ^[A-Za-z0-9_]+$
                        credentialsMode:
                          description: >-
                            Dynamic means that OpenBao issues the credentials, which ordered databases need. It
                            is the default with clusterRef. Static means a fixed password in a Secret.
                          type: string
                          enum: [Static, Dynamic]
                        secretRef:
                          description: For CobaltCore, the Secret with the static password.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The Secret's metadata.name.
                              type: string
                            key:
                              description: Key that holds the password. Without it, password.
                              type: string
                        tls:
                          description: TLS for connections to the database. It is on if mode is set, unless that is disabled.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            mode:
                              description: How much of the server's certificate is checked.
                              type: string
                              enum: [disabled, prefer, require, verify-ca, verify-full]
                            caBundleSecretRef:
                              description: Secret with the certificate authority, under ca.crt. The modes verify-ca and verify-full need it.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  description: The Secret's metadata.name.
                                  type: string
                                key:
                                  description: Is ignored. The key is always ca.crt.
                                  type: string
                            clientCertSecretRef:
                              description: Secret with the client certificate.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  description: The Secret's metadata.name.
                                  type: string
                        replicas:
                          description: For CobaltCore, the number of replicas of the MariaDB that it creates.
                          type: integer
                          format: int32
                          minimum: 1
                          default: 3
                        storageSize:
                          description: For CobaltCore, the size of each replica's volume.
                          type: string
                          pattern: ^[0-9]+(Mi|Gi|Ti)$
                          default: 100Gi
                      x-kubernetes-validations: &databaseRules
                        - rule: has(self.clusterRef) != has(self.host)
                          message: exactly one of clusterRef or host must be set
                        - rule: "!has(self.credentialsMode) || self.credentialsMode != 'Dynamic' || has(self.clusterRef)"
                          message: credentialsMode Dynamic requires clusterRef
                    publishedDatabaseEndpoint:
                      description: Address (host:port, IPv6 hosts in brackets) that reaches the database from other clusters.
                      type: string
                      maxLength: 512
                      pattern: ^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$
                    messaging:
                      description: The RabbitMQ broker. Vhosts can be ordered only with a clusterRef.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        clusterRef:
                          description: A RabbitmqCluster in the plane's namespace.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: Its metadata.name.
                              type: string
                    publishedMessagingEndpoint:
                      description: Address (host:port, IPv6 hosts in brackets) that reaches the broker from other clusters.
                      type: string
                services:
                  description: The OpenStack services of the plane. The namespace of every entry, listed here or not, may register KeystoneServices.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    keystone:
                      description: The plane's Keystone.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        mode:
                          description: External for a Keystone that you run yourself, and Managed for one that CobaltCore runs.
                          type: string
                          enum: [Managed, External]
                          default: Managed
                        external:
                          description: How an External Keystone is reached. Required with that mode.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          required: [authURL]
                          properties:
                            authURL:
                              description: Keystone's address, such as https://keystone.example.com/v3. K-ORC and the tenants must reach it.
                              type: string
                              maxLength: 2048
                              pattern: ^https?://[^\s/]+
                            endpointType:
                              description: The interface of Keystone's catalog that K-ORC and the tenants use.
                              type: string
                              enum: [public, internal, admin]
                              default: public
                            caBundleSecretRef: &authority
                              description: The Secret with the CA of Keystone's certificate. Leave it out for a public CA.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              required: [name]
                              properties:
                                name:
                                  description: The Secret's metadata.name.
                                  type: string
                                  minLength: 1
                                key:
                                  description: Key that holds the bundle. Without it, ca.crt.
                                  type: string
                        caBundleSecretRef: *authority
                        publicEndpoint:
                          description: Address of Keystone from outside its cluster.
                          type: string
                          maxLength: 512
                          pattern: ^https?://
                        gateway:
                          description: Keystone's Gateway route. Its hostname is used if publicEndpoint is not set.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            hostname:
                              description: Host name of the route.
                              type: string
                              minLength: 1
                        databaseCredentialsMode:
                          description: Overrides infrastructure.database.credentialsMode for Keystone.
                          type: string
                          enum: [Static, Dynamic]
                        dedicatedBackingServices:
                          description: Backing services that Keystone shares with nobody.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            database:
                              description: Keystone's own database.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties: *database
                              x-kubernetes-validations: *databaseRules
                        namespace: &namespace
                          description: The namespace of the service, if it is not the plane's.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          required: [name]
                          properties:
                            name:
                              description: The namespace's name.
                              type: string
                              minLength: 1
                              maxLength: 63
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            lifecycle:
                              description: Whether the plane creates the namespace (Managed) or finds it (External).
                              type: string
                              enum: [Managed, External]
                              default: Managed
                        targetClusterRef:
                          description: Registered cluster that Keystone runs on. Without it, the management cluster. Cannot change.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          required: [name]
                          properties:
                            name:
                              description: Name of the registered cluster.
                              type: string
                              minLength: 1
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          x-kubernetes-validations:
                            - rule: self.name == oldSelf.name
                              message: targetClusterRef is immutable
                      x-kubernetes-validations:
                        - rule: "(has(self.mode) && self.mode == 'External') == has(self.external)"
                          message: services.keystone.external is required when services.keystone.mode is External, and forbidden otherwise
                        - rule: has(self.targetClusterRef) == has(oldSelf.targetClusterRef)
                          message: targetClusterRef is immutable
                    horizon: &service
                      description: An OpenStack service that CobaltCore runs. Its namespace may order KeystoneServices.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        namespace: *namespace
                    glance: *service
                    placement: *service
                    barbican: *service
                    neutron: *service
                    cinder: *service
                    nova: *service
                korc:
                  description: How the plane works with K-ORC, which writes to Keystone.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    adminCredential:
                      description: The administrator's login that K-ORC uses.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        cloudCredentialsRef:
                          description: The Secret with which K-ORC looks things up. A served plane writes it, so keep the defaults.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            cloudName:
                              description: Entry in clouds.yaml.
                              type: string
                              default: admin
                            secretName:
                              description: Secret that holds clouds.yaml.
                              type: string
                              default: k-orc-clouds-yaml
                        userName:
                          description: The name of the admin's user.
                          type: string
                          default: admin
                        projectName:
                          description: The project on which that user has the role admin. Tenants cannot order it.
                          type: string
                          default: admin
                        domainName:
                          description: The domain of that project. Every ordered project and user is created in it.
                          type: string
                          default: Default
                        passwordSecretRef:
                          description: The Secret with the admin's password or clouds.yaml.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The Secret's metadata.name. Without it, keystone-admin.
                              type: string
                            key:
                              description: Key that holds the password. Without it, password.
                              type: string
                    serviceRegistrations:
                      description: The consent for KeystoneServices, whose authors can become Keystone's administrator.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        allowedNamespaces:
                          description: The namespaces that may order KeystoneServices. The plane's own and those of its services always may.
                          type: array
                          x-kubernetes-list-type: set
                          maxItems: 2000
                          items:
                            description: One namespace.
                            type: string
                            minLength: 1
                            maxLength: 63
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                namespaceAssignments:
                  description: >-
                    The namespaces that may order. Without an entry, a namespace's orders are not served,
                    except KeystoneServices. Of several entries for one namespace on one cluster, the first counts.
                  type: array
                  # No rule refuses duplicates, because its cost would be quadratic. A list of type map needs a scalar key.
                  x-kubernetes-list-type: atomic
                  maxItems: 2000
                  items:
                    description: One namespace on one cluster.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    required: [namespace]
                    properties:
                      namespace:
                        description: The namespace's name.
                        type: string
                        minLength: 1
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      targetClusterRef:
                        description: The target cluster that the namespace is on. Without it, the management cluster.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        required: [name]
                        properties:
                          name:
                            description: Name of the registered cluster.
                            type: string
                            minLength: 1
                            maxLength: 253
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      allowedRoles:
                        description: The Keystone roles that the namespace may give on its own projects.
                        type: array
                        x-kubernetes-list-type: set
                        maxItems: 64
                        items:
                          description: One role.
                          type: string
                          minLength: 1
                          maxLength: 255
                          pattern: ^[^,]+$
                      allowedGroups:
                        description: >-
                          Groups in Keystone to which orders of the namespace may give a role. CobaltCore's
                          CRD lacks this field.
                        type: array
                        x-kubernetes-list-type: atomic
                        maxItems: 64
                        items:
                          description: One group.
                          type: object
                          required: [name]
                          properties:
                            name:
                              description: The group's name.
                              type: string
                              minLength: 1
                              maxLength: 64
                              pattern: ^\S(.*\S)?$
                            domainName:
                              description: The name of the group's domain. Without it, the domain of the plane's admin project.
                              type: string
                              minLength: 1
                              maxLength: 64
                              pattern: ^\S(.*\S)?$
                      allowedProjects:
                        description: >-
                          Existing projects in Keystone that orders of the namespace may use. Every allowed role and
                          group applies on each of them. CobaltCore's CRD lacks this field.
                        type: array
                        x-kubernetes-list-type: atomic
                        maxItems: 64
                        items:
                          description: One project.
                          type: object
                          required: [name, domainName, id]
                          properties:
                            name:
                              description: The project's name.
                              type: string
                              minLength: 1
                              maxLength: 64
                              pattern: ^\S(.*\S)?$
                            domainName:
                              description: The name of the project's domain.
                              type: string
                              minLength: 1
                              maxLength: 64
                              pattern: ^\S(.*\S)?$
                            id:
                              description: The project's id, which has to be a UUID. Another project that gets the same name is not allowed.
                              type: string
                              maxLength: 36
                              # K-ORC imports no other id.
                              pattern: ^[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}$
                      allowCatalogEntries:
                        description: Whether the namespace may order KeystoneCatalogEntries.
                        type: boolean
              x-kubernetes-validations:
                - rule: >-
                    (has(self.services) && has(self.services.keystone) && has(self.services.keystone.mode) &&
                    self.services.keystone.mode == 'External') != has(self.infrastructure)
                  message: infrastructure is required, and forbidden when services.keystone.mode is External
            status:
              description: What the plane's operator reports.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              # Flux and other users of kstatus take an object without a status for healthy. The default of the orders,
              # observedGeneration: -1, would stay for good in a plane whose conditions a person patches.
              default:
                conditions:
                  - type: Ready
                    status: Unknown
                    reason: NotReported
                    message: >-
                      Nothing has reported on this plane yet. If that lasts, serve its namespace (`run --serve`, the
                      chart's planes.serve, or C5C3_SERVE_PLANES), or start its operator.
                    lastTransitionTime: "1970-01-01T00:00:00Z"
              properties:
                conditions:
                  description: >-
                    What the plane's operator found out, one entry per type. Orders wait for
                    AdminCredentialReady (the Keystone kinds) and DBCredentialsReady (MariaDBDatabase).
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: One finding about the plane.
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        description: What the finding is about.
                        type: string
                        maxLength: 316
                        pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      status:
                        description: Whether it holds. Unknown means that it could not be found out.
                        type: string
                        enum: ["True", "False", Unknown]
                      reason:
                        description: Why, as one word that programs can compare.
                        type: string
                        minLength: 1
                        maxLength: 1024
                        pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      message:
                        description: Why, for a person to read, with the remedy where there is one.
                        type: string
                        maxLength: 32768
                      observedGeneration:
                        description: >-
                          The metadata.generation that was judged. Lower than the plane's own means that
                          the finding is out of date.
                        type: integer
                        format: int64
                        minimum: 0
                      lastTransitionTime:
                        description: When status last changed.
                        type: string
                        format: date-time
