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
                  description: OpenStack release, 2025.2 for example.
                  type: string
                  pattern: ^\d{4}\.[12]$
                region:
                  description: Keystone region of the plane. Cannot change after creation.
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
                    External Secrets store that Secrets are delivered through. Without it, the SecretStore
                    openbao-tenant-store of the namespace that consumes the Secret.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  required: [name]
                  properties:
                    kind:
                      description: ClusterSecretStore, or SecretStore of the consuming namespace.
                      type: string
                      enum: [ClusterSecretStore, SecretStore]
                      default: ClusterSecretStore
                    name:
                      description: The store's metadata.name.
                      type: string
                      minLength: 1
                infrastructure:
                  description: Backing services of a Managed plane. Required there, forbidden with an External Keystone.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    database:
                      description: The database that Keystone and the other services share.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties: &database
                        clusterRef:
                          description: A MariaDB object of the plane (managed). Either this or host.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              description: The MariaDB's metadata.name.
                              type: string
                        host:
                          description: Address of a database that somebody else runs (brownfield). Either this or clusterRef.
                          type: string
                          minLength: 1
                          pattern: ^[a-zA-Z0-9._:-]+$
                        port:
                          description: Port of host. Without it, 3306.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                        database:
                          description: Schema of Keystone. Without it, keystone.
                          type: string
                          minLength: 1
                          maxLength: 64
                          pattern: ^[A-Za-z0-9_]+$
                        credentialsMode:
                          description: >-
                            Whether credentials are fixed in a Secret (Static) or issued by OpenBao
                            (Dynamic, managed databases only). Without it, Dynamic for a managed
                            database.
                          type: string
                          enum: [Static, Dynamic]
                        secretRef:
                          description: Secret with the static password.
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
                          description: TLS towards the database. Enabled when mode is set to anything but disabled.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            mode:
                              description: How much of the server's certificate is checked.
                              type: string
                              enum: [disabled, prefer, require, verify-ca, verify-full]
                            caBundleSecretRef:
                              description: Secret with the certificate authority, under ca.crt.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  description: The Secret's metadata.name.
                                  type: string
                                key:
                                  description: Key that holds the bundle.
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
                          description: Members of a managed database.
                          type: integer
                          format: int32
                          minimum: 1
                          default: 3
                        storageSize:
                          description: Volume of each member.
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
                      description: The message bus. Vhosts can be ordered only with a clusterRef.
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
                      description: Address (host:port, IPv6 hosts in brackets) that reaches the message bus from other clusters.
                      type: string
                services:
                  description: The OpenStack services of the plane. The namespace of every entry, listed here or not, may register KeystoneServices.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    keystone:
                      description: The identity service, run by the plane (Managed) or by somebody else (External).
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        mode:
                          description: Who runs Keystone.
                          type: string
                          enum: [Managed, External]
                          default: Managed
                        external:
                          description: How an External Keystone is reached.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          required: [authURL]
                          properties:
                            authURL:
                              description: Keystone's address, https://keystone.example.com/v3 for example.
                              type: string
                              maxLength: 2048
                              pattern: ^https?://[^\s/]+
                            endpointType:
                              description: Which endpoints of the catalog are used.
                              type: string
                              enum: [public, internal, admin]
                              default: public
                            caBundleSecretRef: &authority
                              description: Secret with the certificate authority of Keystone's address.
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
                          description: Gateway route of Keystone; its hostname stands in for a missing publicEndpoint.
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
                          description: Namespace of the service, where it is not the plane's own.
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
                      description: A service of the plane. Orders read where it lives, nothing else.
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
                      description: The admin account that K-ORC uses.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        cloudCredentialsRef:
                          description: The clouds.yaml of the plane's application credential, used for whatever is only looked up.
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
                          description: The admin user. May change in place.
                          type: string
                          default: admin
                        projectName:
                          description: The admin project, reserved against orders. May change in place.
                          type: string
                          default: admin
                        domainName:
                          description: The admin domain, which holds every ordered project and user. May change in place.
                          type: string
                          default: Default
                        passwordSecretRef:
                          description: Secret with the admin password.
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
                      description: Who may register a KeystoneService.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        allowedNamespaces:
                          description: Namespaces that may, besides the plane's own and its services'.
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
                    Namespaces that are assigned to service owners. An entry is the consent that every order
                    needs; without one, orders of the namespace are frozen. Of several entries for one
                    namespace on one cluster, the first counts.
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
                        description: Registered cluster that the namespace is on. Without it, the management cluster.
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
                        description: Roles that orders of the namespace may request.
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
                          definition lacks this field.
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
                              description: The name of the group's domain. Without it, the domain of the plane's admin.
                              type: string
                              minLength: 1
                              maxLength: 64
                              pattern: ^\S(.*\S)?$
                      allowCatalogEntries:
                        description: Whether orders of the namespace may write to the service catalog.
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
                      Nothing has reported on this plane yet. If that lasts, add its namespace to the chart's
                      planes.serve, or start its operator.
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
