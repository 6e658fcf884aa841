# The subset of CobaltCore's ControlPlane that c5c3-orders reads. The chart installs it if planes.serve is set. Clusters
# that run the CobaltCore operator use its CRD instead. Unknown fields are preserved, so a full ControlPlane is accepted
# and stored unchanged. Where a key could grant access, controlplanes-policy.yaml rejects an unknown one.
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
          # Do not reword this description. `c5c3-orders install` uses it to tell this CRD from CobaltCore's.
          description: One OpenStack control plane. Orders name it, and its spec says which namespaces may order from it.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, ControlPlane.
              type: string
            metadata:
              type: object
            spec:
              description: The components of the ControlPlane, and the namespaces that may order from it.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              required: [openStackRelease]
              properties:
                openStackRelease:
                  description: The OpenStack release, such as 2025.2. It has no effect on orders.
                  type: string
                  pattern: ^\d{4}\.[12]$
                region:
                  description: The Keystone region that is written to tenants' credentials. Immutable.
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
                    The External Secrets store that connects to OpenBao. If unset, each namespace uses its own
                    SecretStore named openbao-tenant-store.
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
                      description: The name of the store.
                      type: string
                      minLength: 1
                infrastructure:
                  description: >-
                    The database server and the message broker. Forbidden if services.keystone.mode is External, and
                    required otherwise.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    database:
                      description: The database server on which tenants order schemas.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties: &database
                        clusterRef:
                          description: >-
                            A mariadb-operator MariaDB in the ControlPlane's namespace. Set either clusterRef or host.
                            MariaDBDatabase orders require clusterRef.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The name of the MariaDB.
                              type: string
                        host:
                          description: The address of a database server outside the cluster. Used by CobaltCore.
                          type: string
                          minLength: 1
                          pattern: ^[a-zA-Z0-9._:-]+$
                        port:
                          description: >-
                            The port of the database server given in host. Defaults to 3306. Used by CobaltCore.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                        database:
                          description: >-
                            The name of Keystone's own schema, which tenants cannot order. Defaults to keystone.
                          type: string
                          minLength: 1
                          maxLength: 64
                          pattern: ^[A-Za-z0-9_]+$
                        credentialsMode:
                          description: >-
                            How database credentials are provided. With Dynamic, OpenBao issues them. With Static, a
                            Secret contains a fixed password. MariaDBDatabase orders require Dynamic, which is the
                            default if clusterRef is set.
                          type: string
                          enum: [Static, Dynamic]
                        secretRef:
                          description: The Secret that contains the static password. Used by CobaltCore.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The name of the Secret.
                              type: string
                            key:
                              description: The key that contains the password. Defaults to password.
                              type: string
                        tls:
                          description: >-
                            TLS settings for database connections. TLS is enabled if mode is set to any value other than
                            disabled.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            mode:
                              description: How strictly the server's certificate is verified.
                              type: string
                              enum: [disabled, prefer, require, verify-ca, verify-full]
                            caBundleSecretRef:
                              description: >-
                                The Secret that contains the CA certificate in its ca.crt key. Required for the
                                verify-ca and verify-full modes.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  description: The name of the Secret.
                                  type: string
                                key:
                                  description: Ignored. The key is always ca.crt.
                                  type: string
                            clientCertSecretRef:
                              description: The Secret that contains the client certificate.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  description: The name of the Secret.
                                  type: string
                        replicas:
                          description: The number of replicas of the MariaDB that CobaltCore creates.
                          type: integer
                          format: int32
                          minimum: 1
                          default: 3
                        storageSize:
                          description: The size of each replica's volume. Used by CobaltCore.
                          type: string
                          pattern: ^[0-9]+(Mi|Gi|Ti)$
                          default: 100Gi
                      x-kubernetes-validations: &databaseRules
                        - rule: has(self.clusterRef) != has(self.host)
                          message: exactly one of clusterRef or host must be set
                        - rule: "!has(self.credentialsMode) || self.credentialsMode != 'Dynamic' || has(self.clusterRef)"
                          message: credentialsMode Dynamic requires clusterRef
                    publishedDatabaseEndpoint:
                      description: >-
                        The address at which other clusters can reach the database, as host:port. Enclose an IPv6
                        address in brackets.
                      type: string
                      maxLength: 512
                      pattern: ^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$
                    messaging:
                      description: The RabbitMQ broker. RabbitMQVhost orders require clusterRef.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        clusterRef:
                          description: A RabbitmqCluster in the ControlPlane's namespace.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The name of the RabbitmqCluster.
                              type: string
                    publishedMessagingEndpoint:
                      description: >-
                        The address at which other clusters can reach the broker, as host:port. Enclose an IPv6 address
                        in brackets.
                      type: string
                services:
                  description: >-
                    The ControlPlane's OpenStack services. KeystoneServices are allowed in the namespace of every entry,
                    including entries that this schema does not define.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    keystone:
                      description: The ControlPlane's Keystone.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        mode:
                          description: External for a Keystone that you run yourself, and Managed for one that another operator runs.
                          type: string
                          enum: [Managed, External]
                          default: Managed
                        external:
                          description: Connection settings for an external Keystone. Required if mode is External.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          required: [authURL]
                          properties:
                            authURL:
                              description: >-
                                Keystone's URL, such as https://keystone.example.com/v3. It must be reachable by K-ORC
                                and by tenants.
                              type: string
                              maxLength: 2048
                              pattern: ^https?://[^\s/]+
                            endpointType:
                              description: >-
                                The endpoint interface that K-ORC and tenants select from the Keystone catalog.
                              type: string
                              enum: [public, internal, admin]
                              default: public
                            caBundleSecretRef: &authority
                              description: >-
                                The Secret that contains the CA bundle for Keystone's certificate. Omit it if Keystone
                                uses a public CA.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              required: [name]
                              properties:
                                name:
                                  description: The name of the Secret.
                                  type: string
                                  minLength: 1
                                key:
                                  description: The key that contains the CA bundle. Defaults to ca.crt.
                                  type: string
                        caBundleSecretRef: *authority
                        publicEndpoint:
                          description: The URL at which Keystone is reachable from outside its cluster.
                          type: string
                          maxLength: 512
                          pattern: ^https?://
                        gateway:
                          description: Keystone's Gateway route. Its hostname is used if publicEndpoint is not set.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            hostname:
                              description: The hostname of the route.
                              type: string
                              minLength: 1
                        databaseCredentialsMode:
                          description: Overrides infrastructure.database.credentialsMode for Keystone.
                          type: string
                          enum: [Static, Dynamic]
                        dedicatedBackingServices:
                          description: Backing services that only Keystone uses.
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
                          description: The namespace of the service, if it differs from the ControlPlane's namespace.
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
                              description: >-
                                Whether the namespace is created for the ControlPlane (Managed) or already exists
                                (External).
                              type: string
                              enum: [Managed, External]
                              default: Managed
                        targetClusterRef:
                          description: >-
                            The target cluster that Keystone runs on. Defaults to the management cluster. Immutable.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          required: [name]
                          properties:
                            name:
                              description: The name under which the target cluster is registered.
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
                  description: Settings for K-ORC, which makes the changes in Keystone.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    adminCredential:
                      description: The admin credential that K-ORC uses.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        cloudCredentialsRef:
                          description: >-
                            The Secret that K-ORC uses to look up existing resources. If c5c3-orders manages the
                            ControlPlane, it writes this Secret, so keep the defaults.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            cloudName:
                              description: The name of the entry in clouds.yaml.
                              type: string
                              default: admin
                            secretName:
                              description: The name of the Secret that contains clouds.yaml.
                              type: string
                              default: k-orc-clouds-yaml
                        userName:
                          description: The name of the admin user.
                          type: string
                          default: admin
                        projectName:
                          description: >-
                            The project on which the admin user has the admin role. Tenants cannot order this project.
                          type: string
                          default: admin
                        domainName:
                          description: >-
                            The domain of the admin project. Ordered projects and users are created in this domain.
                          type: string
                          default: Default
                        passwordSecretRef:
                          description: The Secret that contains the admin password or a clouds.yaml.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The name of the Secret. Defaults to keystone-admin.
                              type: string
                            key:
                              description: The key that contains the password. Defaults to password.
                              type: string
                    serviceRegistrations:
                      description: >-
                        Controls which namespaces may order KeystoneServices. Anyone who can create a KeystoneService in
                        one of them can become a Keystone administrator.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        allowedNamespaces:
                          description: >-
                            The namespaces that may order KeystoneServices. The ControlPlane's own namespace and the
                            namespaces of its services are always allowed.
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
                    The namespaces that may order from this ControlPlane. Orders in other namespaces are frozen, except
                    for KeystoneServices, which this list does not apply to. One entry applies to a namespace: the one
                    with its exact name, or else the one with the longest matching prefix. Of duplicates, the first one
                    is used.
                  type: array
                  # No rule refuses duplicates, because its cost would be quadratic. A list of type map needs a scalar key.
                  x-kubernetes-list-type: atomic
                  maxItems: 2000
                  items:
                    description: One namespace or prefix on one cluster.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    required: [namespace]
                    properties:
                      namespace:
                        description: >-
                          The namespace's name, or a prefix such as `pr-*`. Anyone who can create a matching namespace
                          gets the access. A prefix never matches the ControlPlane's own namespace.
                        type: string
                        minLength: 1
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(-\*)?$
                      targetClusterRef:
                        description: The target cluster that the namespace is on. Defaults to the management cluster.
                        type: object
                        # The API server would otherwise drop an empty value, before the policy can reject it.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        required: [name]
                        properties:
                          name:
                            description: The name under which the target cluster is registered.
                            type: string
                            minLength: 1
                            maxLength: 253
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      allowedRoles:
                        description: >-
                          The Keystone roles that orders in the namespace may grant on the namespace's own projects.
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
                          The Keystone groups to which orders in the namespace may grant roles.
                        type: array
                        x-kubernetes-list-type: atomic
                        maxItems: 64
                        items:
                          description: One group.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          required: [name]
                          properties:
                            name:
                              description: The group's name.
                              type: string
                              minLength: 1
                              maxLength: 64
                              pattern: ^\S(.*\S)?$
                            domainName:
                              description: >-
                                The name of the group's domain. Defaults to the domain of the ControlPlane's admin
                                project.
                              type: string
                              minLength: 1
                              maxLength: 64
                              pattern: ^\S(.*\S)?$
                      allowedUserDomains:
                        description: >-
                          The Keystone domains to whose users orders in the namespace may grant roles. That includes
                          every account there, except the admin, reserved names, and the users of orders.
                        type: array
                        x-kubernetes-list-type: set
                        maxItems: 16
                        items:
                          description: One domain's name.
                          type: string
                          minLength: 1
                          maxLength: 64
                          pattern: ^\S(.*\S)?$
                      allowedProjects:
                        description: >-
                          The existing Keystone projects that orders in the namespace may use. All allowed roles and
                          groups apply to each of these projects.
                        type: array
                        x-kubernetes-list-type: atomic
                        maxItems: 64
                        items:
                          description: One project.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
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
                              description: >-
                                The project's ID, which must be a UUID. A different project that later gets the same
                                name is not allowed.
                              type: string
                              maxLength: 36
                              # K-ORC imports no other id.
                              pattern: ^[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}$
                            adoptRoles:
                              description: >-
                                If true, an order takes over a role that an allowed group already has on this project,
                                and revokes it when the order is deleted.
                              type: boolean
                      allowCatalogEntries:
                        description: Whether the namespace may order KeystoneCatalogEntries.
                        type: boolean
                      retainProjects:
                        description: >-
                          If true, a project that an order in the namespace has created stays in Keystone when
                          the order is deleted, whatever its deletionPolicy is.
                        type: boolean
                      projectTags:
                        description: >-
                          Tags that the operator keeps on each project that a KeystoneProject in the namespace has
                          created. A tag cannot start with `c5c3-`.
                        type: array
                        x-kubernetes-list-type: set
                        maxItems: 16
                        items:
                          description: One tag, such as `cost-center=4700`.
                          type: string
                          minLength: 1
                          maxLength: 255
                          pattern: ^[^\s/,]([^/,]*[^\s/,])?$
                          not: {pattern: "^[cC]5[cC]3-"}
                      expiresAt:
                        description: >-
                          When the namespace's access is revoked, such as `2027-03-31T22:00:00Z`. Nothing is deleted,
                          and a future date restores the access.
                        type: string
                        format: date-time
                        pattern: ^[2-9]
                      quotaClass:
                        description: >-
                          The name of the entry in quotaClasses that gives the namespace's quotas. Those in quotas
                          override it, key by key.
                        type: string
                        minLength: 1
                        maxLength: 63
                      quotas:
                        description: >-
                          The quotas of each project that a KeystoneProject in the namespace creates, or has created.
                          -1 means unlimited. Each service needs a URL in quotaEndpoints.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          compute:
                            description: Nova's limits, such as instances, cores and ram (in MiB).
                            type: object
                            maxProperties: 64
                            additionalProperties:
                              type: integer
                              format: int32
                              minimum: -1
                              maximum: 2147483647
                          volume:
                            description: Cinder's limits, such as volumes, gigabytes and snapshots.
                            type: object
                            maxProperties: 64
                            additionalProperties:
                              type: integer
                              format: int32
                              minimum: -1
                              maximum: 2147483647
                          network:
                            description: Neutron's limits, such as network, router and floatingip.
                            type: object
                            maxProperties: 64
                            additionalProperties:
                              type: integer
                              format: int32
                              minimum: -1
                              maximum: 2147483647
                      projectQuotas:
                        description: >-
                          Quotas for single projects, by the project's name in Keystone. They override those in quotas,
                          key by key. An existing project gets quotas only if it is listed here, and an empty map gives
                          it those in quotas. A name that is in allowedProjects applies only to that ID. Not allowed for
                          a prefix.
                        type: object
                        maxProperties: 64
                        additionalProperties:
                          description: The quotas of one project.
                          type: object
                          default: {}  # otherwise the API server drops a name without a value
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            compute:
                              description: Nova's limits, such as instances, cores and ram (in MiB).
                              type: object
                              maxProperties: 64
                              additionalProperties:
                                type: integer
                                format: int32
                                minimum: -1
                                maximum: 2147483647
                            volume:
                              description: Cinder's limits, such as volumes, gigabytes and snapshots.
                              type: object
                              maxProperties: 64
                              additionalProperties:
                                type: integer
                                format: int32
                                minimum: -1
                                maximum: 2147483647
                            network:
                              description: Neutron's limits, such as network, router and floatingip.
                              type: object
                              maxProperties: 64
                              additionalProperties:
                                type: integer
                                format: int32
                                minimum: -1
                                maximum: 2147483647
                    x-kubernetes-validations:
                      - rule: "!has(self.projectQuotas) || !self.__namespace__.endsWith('*')"
                        message: >-
                          a prefix cannot have projectQuotas, because any matching namespace could choose the project's
                          name; assign the project's namespace by name
                        fieldPath: .projectQuotas
                quotaClasses:
                  description: >-
                    Named sets of quotas, for the quotaClass of namespace assignments. Editing a class updates each of
                    its projects.
                  type: object
                  maxProperties: 32
                  additionalProperties:
                    description: The quotas of one class.
                    type: object
                    default: {}  # otherwise the API server drops a name without a value
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      compute:
                        description: Nova's limits, such as instances, cores and ram (in MiB).
                        type: object
                        maxProperties: 64
                        additionalProperties:
                          type: integer
                          format: int32
                          minimum: -1
                          maximum: 2147483647
                      volume:
                        description: Cinder's limits, such as volumes, gigabytes and snapshots.
                        type: object
                        maxProperties: 64
                        additionalProperties:
                          type: integer
                          format: int32
                          minimum: -1
                          maximum: 2147483647
                      network:
                        description: Neutron's limits, such as network, router and floatingip.
                        type: object
                        maxProperties: 64
                        additionalProperties:
                          type: integer
                          format: int32
                          minimum: -1
                          maximum: 2147483647
                quotaEndpoints:
                  description: >-
                    The URLs at which the operator sets quotas, and checks whether a project is in use before it deletes
                    it. They receive the admin's token, so the operator never takes them from the catalog.
                    `plane assign --quota` adds a missing URL.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    compute:
                      description: Nova's URL, such as `https://nova.example.com:8774/v2.1`.
                      type: string
                      maxLength: 2048
                      pattern: ^https?://[^\s/?#@]+(/[^\s?#]*)?$
                    volume:
                      description: Cinder's URL, such as `https://cinder.example.com:8776/v3`.
                      type: string
                      maxLength: 2048
                      pattern: ^https?://[^\s/?#@]+(/[^\s?#]*)?$
                    network:
                      description: Neutron's URL, such as `https://neutron.example.com:9696`.
                      type: string
                      maxLength: 2048
                      pattern: ^https?://[^\s/?#@]+(/[^\s?#]*)?$
              x-kubernetes-validations:
                - rule: >-
                    (has(self.services) && has(self.services.keystone) && has(self.services.keystone.mode) &&
                    self.services.keystone.mode == 'External') != has(self.infrastructure)
                  message: infrastructure is required, and forbidden when services.keystone.mode is External
            status:
              description: The observed state, as reported by the operator that manages the ControlPlane.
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
                      No operator has reconciled this ControlPlane yet. If this persists, add its namespace to
                      `run --serve`, the chart value planes.serve or C5C3_SERVE_PLANES, or start the operator that
                      manages it.
                    lastTransitionTime: "1970-01-01T00:00:00Z"
              properties:
                conditions:
                  description: >-
                    The conditions of the ControlPlane, one per type. Keystone orders wait for AdminCredentialReady, and
                    MariaDBDatabase orders wait for DBCredentialsReady.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: One condition of the ControlPlane.
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        description: The type of the condition.
                        type: string
                        maxLength: 316
                        pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      status:
                        description: True, False, or Unknown if the state could not be determined.
                        type: string
                        enum: ["True", "False", Unknown]
                      reason:
                        description: A machine-readable, CamelCase reason for the condition's status.
                        type: string
                        minLength: 1
                        maxLength: 1024
                        pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      message:
                        description: >-
                          A human-readable explanation of the condition's status, including how to fix the problem if a
                          fix is known.
                        type: string
                        maxLength: 32768
                      observedGeneration:
                        description: >-
                          The metadata.generation that the condition describes. If it is lower than the current
                          generation, the condition is out of date.
                        type: integer
                        format: int64
                        minimum: 0
                      lastTransitionTime:
                        description: When the condition last changed from one status to another.
                        type: string
                        format: date-time
