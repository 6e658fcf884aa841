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
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: >-
            Requests a schema on the ControlPlane's shared MariaDB, and a credential for it. The ControlPlane must list
            this namespace in spec.namespaceAssignments. The operator writes host, port, database, username and password
            (and ca.crt if the database uses TLS) to the Secret <name>-credentials in the same namespace. The credential
            is rotated every 24 hours and is valid for 48 hours, so your workload must reload the Secret at least once a
            day. Deleting the order revokes the credential, and deletionPolicy determines whether the schema is kept.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, MariaDBDatabase.
              type: string
            metadata:
              type: object
            spec:
              description: The desired state of the order.
              type: object
              required: [controlPlaneRef]
              properties:
                controlPlaneRef:
                  description: >-
                    The ControlPlane to order from. Ask your platform team for its name and namespace. If it does not
                    exist yet, the order waits for it. Immutable.
                  type: object
                  required: [name]
                  properties:
                    name:
                      description: The name of the ControlPlane.
                      type: string
                      minLength: 1
                      maxLength: 253
                    namespace:
                      description: The ControlPlane's namespace. Defaults to the order's namespace.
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
                    The name of the schema. Defaults to metadata.name, with hyphens replaced by underscores. Immutable.
                    The name must not be in use, and must not be the name of a system schema or of Keystone's schema.
                    Each underscore counts twice toward the limit of 64 characters.
                  type: string
                  minLength: 1
                  maxLength: 64
                  pattern: ^[A-Za-z0-9_]+$
                deletionPolicy:
                  description: >-
                    What happens to the schema when the order is deleted. Retain keeps the schema and its data, and
                    Delete drops it. Can be changed until the schema has been dropped.
                  type: string
                  enum: [Retain, Delete]
                  default: Retain
                secret:
                  description: Options for the delivered Secret. Changing them does not rotate the credential.
                  type: object
                  properties:
                    formats:
                      description: >-
                        Additional keys for the Secret. URL adds url, a connection URL for SQLAlchemy and oslo.db.
                      type: array
                      x-kubernetes-list-type: set
                      items:
                        description: One format.
                        type: string
                        enum: [URL]
                    caFile:
                      description: >-
                        The absolute path at which your pods mount the Secret's ca.crt key. If the database uses TLS,
                        this path is added to the URL as ssl_ca. If unset, the URL does not enforce TLS.
                      type: string
                      maxLength: 1024
                      pattern: ^/[^\x00-\x1f]*$
                    labels:
                      description: >-
                        Up to 32 labels for the Secret. They take precedence over the labels that it inherits from the order.
                      type: object
                      maxProperties: 32
                      additionalProperties:
                        type: string
                        maxLength: 63
                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      x-kubernetes-validations:
                        - rule: >-
                            self.all(key, !key.matches('^[^/]{254}') &&
                            key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          message: secret.labels has an invalid key; use a name of at most 63 characters with an optional DNS prefix, such as example.com/team
                        - rule: self.all(key, !key.matches('(^|[.])(c5c3|external-secrets)[.]io/'))
                          message: secret.labels cannot have keys in the reserved domains c5c3.io and external-secrets.io
                    annotations:
                      description: >-
                        Up to 32 annotations for the Secret. They take precedence over the annotations that it inherits from
                        the order. Values are plain text, not templates.
                      type: object
                      maxProperties: 32
                      additionalProperties:
                        type: string
                      x-kubernetes-validations:
                        - rule: >-
                            self.all(key, !key.matches('^[^/]{254}') &&
                            key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          message: secret.annotations has an invalid key; use a name of at most 63 characters with an optional DNS prefix, such as example.com/team
                        - rule: self.all(key, !key.matches('(^|[.])(c5c3|external-secrets)[.]io/'))
                          message: secret.annotations cannot have keys in the reserved domains c5c3.io and external-secrets.io
                        # The size is limited because Temporal stores the spec with the input of every step.
                        - rule: self.map(key, size(key) + size(self[key])).sum() <= 8192
                          message: secret.annotations can have at most 8192 characters in total, including the keys
            status:
              description: The observed state. Only the operator writes it.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: >-
                    DatabaseReady reports the state of the schema and its database user, and DeliveryReady the state of
                    the Secret. Ready is True when both are True.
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
                observedGeneration:
                  description: The metadata.generation that the operator last reconciled.
                  type: integer
                  format: int64
                lastHandledResyncAt:
                  description: The last value of the annotation c5c3.io/resync-requested-at that the operator has acted on.
                  type: string
                workloads:
                  description: >-
                    The operator's record of the pods that have to be evicted for the delivered credential. The
                    condition WorkloadsCurrent has the result.
                  type: object
                  properties:
                    credential:
                      description: The ID, generation or time of issue of the delivered credential.
                      type: string
                    previousCredential:
                      description: The same for the credential that it has replaced.
                      type: string
                    deliveredAt:
                      description: When the credential was delivered.
                      type: string
                      format: date-time
                    staleBefore:
                      description: A container that started before this time has a replaced credential.
                      type: string
                      format: date-time
                    evictAt:
                      description: When the evictions begin. Absent once no pod has a replaced credential.
                      type: string
                      format: date-time
                    stalePods:
                      description: The number of pods with a replaced credential at the last check.
                      type: integer
                      format: int64
                    lastProgressAt:
                      description: When that number last fell.
                      type: string
                      format: date-time
                    notEvictedPod:
                      description: The first pod that cannot be evicted.
                      type: string
                    waitingSince:
                      description: Since when each unavailable pod has delayed the evictions, by pod name.
                      type: object
                      additionalProperties:
                        description: One time.
                        type: string
                        format: date-time
                    replicaSets:
                      description: The ReplicaSets whose evicted pods need a replacement before the next eviction.
                      type: array
                      x-kubernetes-list-type: atomic
                      items:
                        description: One name.
                        type: string
                databaseName:
                  description: The name of the schema, once it exists.
                  type: string
                  maxLength: 64
                roleName:
                  description: The role in OpenBao's database engine that issues the order's credentials.
                  type: string
                  maxLength: 1024
                host:
                  description: The host in the delivered Secret.
                  type: string
                port:
                  description: The port in the delivered Secret.
                  type: integer
                  format: int32
                credentialsRefreshedAt:
                  description: When the delivered credential was issued.
                  type: string
                  format: date-time
                credentialsRevokedUpTo:
                  description: All credentials issued up to this time have been revoked by c5c3-orders rotate --now.
                  type: string
                  format: date-time
                secretName:
                  description: The name of the delivered Secret in the order's namespace.
                  type: string
                secretKeys:
                  description: The keys in the delivered Secret.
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
