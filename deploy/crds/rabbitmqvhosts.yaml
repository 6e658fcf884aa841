# An order for one vhost on a ControlPlane's message bus.
# Every rule is here, in CEL, because there is no webhook. The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rabbitmqvhosts.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: RabbitMQVhost
    listKind: RabbitMQVhostList
    plural: rabbitmqvhosts
    singular: rabbitmqvhost
    categories: [c5c3]
    shortNames: [rmqvhost]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: ControlPlane, type: string, jsonPath: .spec.controlPlaneRef.name}
        - {name: Vhost, type: string, jsonPath: .status.vhost}
        - {name: Generation, type: integer, jsonPath: .status.passwordGeneration}
        - {name: NextRotation, type: string, jsonPath: .status.nextRotation}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        # The first False condition names the cause. Ready's own reason would only be NotAllReady.
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: >-
            Requests a vhost on the ControlPlane's managed RabbitMQ, and a RabbitMQ user that can access only that
            vhost. The ControlPlane must list this namespace in spec.namespaceAssignments. The operator writes the
            transport URL to the Secret <name>-credentials. It replaces the user on a schedule, keeping the previous one
            valid for a grace period. Restart your workload when the Secret changes.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, RabbitMQVhost.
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
                      message: controlPlaneRef.name is immutable; delete and re-create the RabbitMQVhost to move it to another ControlPlane
                    # The declared values are compared, so adding or removing the field is a change as well. `namespace` is a
                    # reserved word in CEL, hence the underscores.
                    - rule: >-
                        has(self.__namespace__) == has(oldSelf.__namespace__) &&
                        (!has(self.__namespace__) || self.__namespace__ == oldSelf.__namespace__)
                      message: controlPlaneRef.namespace is immutable; delete and re-create the RabbitMQVhost to move it to another ControlPlane
                passwordGeneration:
                  description: >-
                    Set this higher than status.passwordGeneration to replace the RabbitMQ user immediately. Previous
                    users are then deleted after the grace period, even if clients are still connected. Lowering or
                    removing this field has no effect. The maximum is 1000000000.
                  type: integer
                  format: int64
                  minimum: 1
                  default: 1
                  x-kubernetes-validations:
                    # Not `maximum`, whose message reads 1e+09. A stored value stays valid until it changes.
                    - rule: self <= 1000000000 || (oldSelf.hasValue() && self == oldSelf.value())
                      optionalOldSelf: true
                      message: passwordGeneration is at most 1000000000
                rotation:
                  description: >-
                    The rotation schedule. Each rotation creates a new RabbitMQ user. Specify durations in hours,
                    minutes and seconds, such as 720h or 1h30m.
                  type: object
                  default: {}
                  properties:
                    interval:
                      description: The time between rotations, from 1m to 87600h. 0s disables scheduled rotation.
                      type: string
                      maxLength: 64
                      default: 720h
                      x-kubernetes-validations:
                        # A rule instead of `pattern`, for its message. The other rules skip a value that this one refuses.
                        - rule: >-
                            self.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$')
                          message: "rotation.interval is not a valid duration; use hours: 720h"
                        - rule: >-
                            !self.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$') ||
                            duration(self) == duration('0s') || duration(self) >= duration('1m')
                          message: rotation.interval is 0s or at least 1m
                        - rule: >-
                            !self.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$') ||
                            duration(self) <= duration('87600h')
                          message: rotation.interval is at most 87600h
                    gracePeriod:
                      description: >-
                        The minimum time that the previous RabbitMQ user stays valid after a rotation. Must be shorter
                        than the interval, unless scheduled rotation is disabled.
                      type: string
                      maxLength: 64
                      default: 24h
                      x-kubernetes-validations:
                        # A rule instead of `pattern`, for its message. The other rules skip a value that this one refuses.
                        - rule: >-
                            self.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$')
                          message: "rotation.gracePeriod is not a valid duration; use hours: 24h"
                        - rule: >-
                            !self.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$') ||
                            duration(self) >= duration('0s')
                          message: rotation.gracePeriod is not negative
                  x-kubernetes-validations:
                    # Both fields have defaults by the time this runs on an order; the guards are for the check of `default: {}` itself.
                    - rule: >-
                        !has(self.interval) || !has(self.gracePeriod) ||
                        !self.interval.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$') ||
                        !self.gracePeriod.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$') ||
                        duration(self.interval) < duration('1m') ||
                        duration(self.gracePeriod) < duration(self.interval)
                      message: rotation.gracePeriod must be shorter than rotation.interval; it is 24h by default, so for 24h or less set gracePeriod too
                managementAccess:
                  description: >-
                    Lets the vhost's users log in to RabbitMQ's management UI and HTTP API, by giving them the tag
                    management. Off by default. Changing it applies to the current and previous users, and does not
                    rotate the credential.
                  type: boolean
                deletionPolicy:
                  description: >-
                    What happens to the vhost when the order is deleted. Retain keeps it with its queues and messages, and
                    Delete removes it. Its users are deleted in both cases.
                  type: string
                  enum: [Retain, Delete]
                  default: Retain
                secret:
                  description: Options for the delivered Secret. Changing them does not rotate the credential.
                  type: object
                  properties:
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
                    VhostReady reports the state of the vhost and its RabbitMQ user, and DeliveryReady the state of the
                    Secret. Ready is True when both are True.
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
                vhost:
                  description: The vhost's name, which is the order's name followed by a hash.
                  type: string
                  maxLength: 255
                username:
                  description: The name of the current RabbitMQ user.
                  type: string
                  maxLength: 255
                host:
                  description: The host in the delivered Secret.
                  type: string
                  maxLength: 262
                port:
                  description: The port in the delivered Secret.
                  type: integer
                  format: int32
                managementURL:
                  description: >-
                    The URL at which the operator reaches RabbitMQ's management API. Set only with
                    spec.managementAccess, and only for orders on the management cluster.
                  type: string
                passwordGeneration:
                  description: >-
                    The generation of the current RabbitMQ user. It starts at 1 and increases with each rotation.
                  type: integer
                  format: int64
                lastRotation:
                  description: When the current RabbitMQ user became active.
                  type: string
                  format: date-time
                nextRotation:
                  description: When the next scheduled rotation is due. Not set if scheduled rotation is disabled.
                  type: string
                  format: date-time
                previousPasswordGeneration:
                  description: The generation of the previous RabbitMQ user. Set during its grace period.
                  type: integer
                  format: int64
                previousPasswordDeleteAt:
                  description: When the grace period of the previous RabbitMQ user expires.
                  type: string
                  format: date-time
                revokedGeneration:
                  description: All users up to this generation have been deleted by c5c3-orders rotate --now.
                  type: integer
                  format: int64
                connectedUsers:
                  description: >-
                    Previous RabbitMQ users that are kept past their grace period, because clients are still connected
                    with them.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    description: One user.
                    type: string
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
