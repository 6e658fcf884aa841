# An order for one database schema and a credential for it. Every rule is here, in CEL: there is no webhook, because a target cluster runs none.
# The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: mariadbdatabases.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: MariaDBDatabase
    listKind: MariaDBDatabaseList
    plural: mariadbdatabases
    singular: mariadbdatabase
    categories: [c5c3]
    shortNames: [mdbdb]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: ControlPlane, type: string, jsonPath: .spec.controlPlaneRef.name}
        - {name: Database, type: string, jsonPath: .status.databaseName}
        - {name: Refreshed, type: date, jsonPath: .status.credentialsRefreshedAt}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        # The first False condition names the cause. Ready's own reason would only be NotAllReady.
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
      schema:
        openAPIV3Schema:
          description: >-
            Orders one schema on the MariaDB that the services of a ControlPlane share, and a credential for it: a
            Secret <name>-credentials beside the order, with host, port, database, username and password (and ca.crt
            where the database speaks TLS). The ControlPlane has to assign this namespace to its owner
            (spec.namespaceAssignments). The credential is replaced every 24 hours and works for 48, so its consumer
            reads the Secret at least daily. Deleting the order revokes the credential; deletionPolicy says what
            becomes of the schema.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: Version of this API, c5c3.io/v1alpha1.
              type: string
            kind:
              description: Kind of this object, MariaDBDatabase.
              type: string
            metadata:
              type: object
            spec:
              description: The desired state.
              type: object
              required: [controlPlaneRef]
              properties:
                controlPlaneRef:
                  description: >-
                    The ControlPlane whose shared MariaDB holds the schema. It need not exist yet: an order that
                    names an absent one waits and reports it. Neither half can change after creation; delete and
                    re-create the order to move it.
                  type: object
                  required: [name]
                  properties:
                    name:
                      description: The ControlPlane's metadata.name.
                      type: string
                      minLength: 1
                      maxLength: 253
                    namespace:
                      description: The ControlPlane's namespace. Without it, the order's own namespace.
                      type: string
                      minLength: 1
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  x-kubernetes-validations:
                    - rule: self.name == oldSelf.name
                      message: controlPlaneRef.name is immutable; delete and re-create the MariaDBDatabase to move it to another ControlPlane
                    # The declared values are compared, so adding or removing the field is a change as well. `namespace` is a
                    # reserved word in CEL, hence the underscores.
                    - rule: >-
                        has(self.__namespace__) == has(oldSelf.__namespace__) &&
                        (!has(self.__namespace__) || self.__namespace__ == oldSelf.__namespace__)
                      message: controlPlaneRef.namespace is immutable; delete and re-create the MariaDBDatabase to move it to another ControlPlane
                databaseName:
                  description: >-
                    Name of the schema. Without it, metadata.name with every - replaced by _; the stored object
                    keeps the field empty. The name that results cannot change: delete and re-create the order to
                    move to another schema. MariaDB's own schemas, Keystone's, and one that another Database object
                    names are refused.
                  type: string
                  minLength: 1
                  maxLength: 64
                  pattern: ^[A-Za-z0-9_]+$
                deletionPolicy:
                  description: >-
                    What becomes of the schema when the order is deleted: Retain keeps it with all that is in it,
                    Delete drops it. The value at the time of deletion applies.
                  type: string
                  enum: [Retain, Delete]
                  default: Retain
                secret:
                  description: >-
                    What the delivered Secret holds beyond its usual keys.
                    CobaltCore does not have this block.
                  type: object
                  properties:
                    formats:
                      description: >-
                        Further keys. URL adds url, the connection URL for SQLAlchemy and oslo.db.
                      type: array
                      x-kubernetes-list-type: set
                      items:
                        description: One format.
                        type: string
                        enum: [URL]
                    caFile:
                      description: >-
                        The absolute path at which consumers mount the key ca.crt. If the database speaks TLS, the URL names
                        this path as ssl_ca.
                      type: string
                      maxLength: 1024
                      pattern: ^/[^\x00-\x1f]*$
            status:
              description: The observed state. Written by the operator alone.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: >-
                    The conditions, one entry per type. DatabaseReady reports on schema and
                    credential, DeliveryReady on the delivered Secret; Ready sums up.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: One condition of the order.
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        description: The type of the condition.
                        type: string
                        maxLength: 316
                        pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      status:
                        description: True or False. Unknown is valid but never written, because errors are reported as False.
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
                        description: The metadata.generation that the condition describes. A lower value than the current one means that it is stale.
                        type: integer
                        format: int64
                        minimum: 0
                      lastTransitionTime:
                        description: When status last changed.
                        type: string
                        format: date-time
                observedGeneration:
                  description: The metadata.generation that the operator last reconciled.
                  type: integer
                  format: int64
                lastHandledResyncAt:
                  description: The value of the annotation c5c3.io/resync-requested-at that was handled last.
                  type: string
                databaseName:
                  description: Name of the schema, once it exists.
                  type: string
                  maxLength: 64
                roleName:
                  description: The role in OpenBao's database engine that issues the order's credentials.
                  type: string
                  maxLength: 1024
                host:
                  description: Where the database is reached from the order's cluster, as last delivered.
                  type: string
                port:
                  description: The port there.
                  type: integer
                  format: int32
                credentialsRefreshedAt:
                  description: When the delivered credential was issued.
                  type: string
                  format: date-time
                credentialsRevokedUpTo:
                  description: Set by rotate --now, once all credentials that were issued up to this time have ended.
                  type: string
                  format: date-time
                secretName:
                  description: The Secret beside the order that holds the credential.
                  type: string
                secretKeys:
                  description: The keys that were delivered in it.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    description: One key.
                    type: string
          x-kubernetes-validations:
            # Children carry the name as a label value, which is limited to 63 bytes. The rule applies only on creation: names never change,
            # and an object older than the rule must still be able to lose its finalizer. CEL counts code points, which equal bytes here
            # because metadata.name is ASCII.
            - rule: oldSelf.hasValue() || self.metadata.name.size() <= 63
              optionalOldSelf: true
              message: metadata.name must be at most 63 bytes
            # The default databaseName must be an identifier (no dots, for example). Checked only on creation.
            - rule: oldSelf.hasValue() || has(self.spec.databaseName) || self.metadata.name.matches('^[a-z0-9-]{1,64}$')
              optionalOldSelf: true
              message: metadata.name is not a MySQL identifier; set databaseName
            # The effective name is compared, so writing out the default is admitted and everything else is another schema.
            - rule: >-
                (has(self.spec.databaseName) ? self.spec.databaseName : self.metadata.name.replace('-', '_')) ==
                (has(oldSelf.spec.databaseName) ? oldSelf.spec.databaseName : oldSelf.metadata.name.replace('-', '_'))
              message: databaseName is immutable; delete and re-create the MariaDBDatabase to move to another schema
              fieldPath: .spec.databaseName
