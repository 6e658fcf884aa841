# An order for one application credential of an ordered user on an ordered project.
# Every rule is here, in CEL, because a target cluster runs no webhook. The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: keystoneapplicationcredentials.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: KeystoneApplicationCredential
    listKind: KeystoneApplicationCredentialList
    plural: keystoneapplicationcredentials
    singular: keystoneapplicationcredential
    categories: [c5c3]
    shortNames: [ksappcred]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: ControlPlane, type: string, jsonPath: .spec.controlPlaneRef.name}
        - {name: User, type: string, jsonPath: .spec.userRef.name}
        - {name: Project, type: string, jsonPath: .spec.projectRef.name}
        - {name: Generation, type: integer, jsonPath: .status.credentialGeneration}
        - {name: NextRotation, type: string, jsonPath: .status.nextRotation}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        # The first False condition names the cause. Ready's own reason would only be NotAllReady.
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      selectableFields:
        - jsonPath: .spec.userRef.name
        - jsonPath: .spec.projectRef.name
      schema:
        openAPIV3Schema:
          description: >-
            Requests a Keystone application credential for a KeystoneUser, scoped to a KeystoneProject in the same
            namespace. A KeystoneRoleAssignment must grant the user a role on that project. The operator writes the
            credential to the Secret <name>-credentials and rotates it, keeping the previous one valid for a grace
            period. This order blocks the deletion of its KeystoneUser, its KeystoneProject and their
            KeystoneRoleAssignments. Deleting the order revokes the credential.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, KeystoneApplicationCredential.
              type: string
            metadata:
              type: object
            spec:
              description: The desired state of the order.
              type: object
              required: [controlPlaneRef, userRef, projectRef]
              properties:
                controlPlaneRef:
                  description: >-
                    The ControlPlane to order from. Ask your platform team for its name and namespace. If it does not
                    exist yet, the order waits for it. Immutable. The orders in userRef and projectRef must reference
                    the same ControlPlane.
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
                      message: controlPlaneRef.name is immutable; delete and re-create the KeystoneApplicationCredential to move it to another ControlPlane
                    # The declared values are compared, so adding or removing the field is a change as well. `namespace` is a
                    # reserved word in CEL, hence the underscores.
                    - rule: >-
                        has(self.__namespace__) == has(oldSelf.__namespace__) &&
                        (!has(self.__namespace__) || self.__namespace__ == oldSelf.__namespace__)
                      message: controlPlaneRef.namespace is immutable; delete and re-create the KeystoneApplicationCredential to move it to another ControlPlane
                userRef:
                  description: The KeystoneUser in this namespace that owns the credential. Immutable.
                  type: object
                  required: [name]
                  properties:
                    name:
                      description: The name of the KeystoneUser.
                      type: string
                      minLength: 1
                      maxLength: 63
                  x-kubernetes-validations:
                    - rule: self.name == oldSelf.name
                      message: userRef is immutable; delete and re-create the KeystoneApplicationCredential to bind another user
                projectRef:
                  description: The KeystoneProject in this namespace to which the credential is scoped. Immutable.
                  type: object
                  required: [name]
                  properties:
                    name:
                      description: The name of the KeystoneProject.
                      type: string
                      minLength: 1
                      maxLength: 63
                  x-kubernetes-validations:
                    - rule: self.name == oldSelf.name
                      message: projectRef is immutable; delete and re-create the KeystoneApplicationCredential to bind another project
                roles:
                  description: >-
                    Restricts the credential to these roles and the roles that they imply. The user must have each of
                    them on the project, either directly or as an implied role. If unset, the credential has all of the
                    user's roles. Changing this field rotates the credential.
                  type: array
                  # An empty list reads like "no role", and would mean all of them.
                  minItems: 1
                  maxItems: 16
                  x-kubernetes-list-type: set
                  items:
                    description: The name of a role in Keystone.
                    type: string
                    minLength: 1
                    maxLength: 64
                accessRules:
                  description: >-
                    Restricts the credential to these API requests. If unset, it can make any request that its roles
                    allow. Changing this field rotates the credential.
                  type: array
                  minItems: 1
                  # K-ORC cannot report a credential with more.
                  maxItems: 64
                  x-kubernetes-list-type: atomic
                  items:
                    description: One access rule.
                    type: object
                    required: [service, method, path]
                    properties:
                      service:
                        description: >-
                          The service type, such as compute. It must match exactly one service in the Keystone catalog.
                        type: string
                        maxLength: 64
                        pattern: ^[a-zA-Z0-9-]+$
                      method:
                        description: The HTTP method.
                        type: string
                        maxLength: 6
                        enum: [DELETE, GET, HEAD, PATCH, POST, PUT]
                      path:
                        description: >-
                          The full URL path, without a query string. Use * or {name} to match one path segment, and **
                          to match any number of segments. Matching is case-sensitive. OpenStack services interpret the
                          rest of the path as a regular expression, so escape a literal ?, +, |, ^, $, bracket or
                          parenthesis with a backslash. A dot matches any character.
                        type: string
                        # Keystone's API admits 225 characters, but its database only 128.
                        maxLength: 128
                        pattern: ^/[!-~]*$
                  x-kubernetes-validations:
                    # Keystone's database ignores case, and refuses a credential that has one rule twice.
                    - rule: >-
                        self.all(a, self.exists_one(b, a.method == b.method &&
                        a.service.lowerAscii() == b.service.lowerAscii() && a.path.lowerAscii() == b.path.lowerAscii()))
                      message: accessRules contains a duplicate rule; rules that differ only in case count as duplicates
                credentialGeneration:
                  description: >-
                    Set this higher than status.credentialGeneration to rotate the credential immediately. Scheduled
                    rotations increment only the value in the status. Lowering or removing this field has no effect. The
                    maximum is 1000000000.
                  type: integer
                  format: int64
                  minimum: 1
                  default: 1
                  x-kubernetes-validations:
                    # Not `maximum`, whose message reads 1e+09. A stored value stays valid until it changes.
                    - rule: self <= 1000000000 || (oldSelf.hasValue() && self == oldSelf.value())
                      optionalOldSelf: true
                      message: credentialGeneration is at most 1000000000
                rotation:
                  description: >-
                    The rotation schedule for the credential. Specify durations in hours, minutes and seconds, such as
                    720h or 1h30m.
                  type: object
                  default: {}
                  properties:
                    interval:
                      description: >-
                        The time between rotations, from 1m to 87600h. 0s disables scheduled rotation, and new
                        credentials then do not expire.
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
                        How long the previous credential stays valid after a rotation. Must be shorter than the
                        interval, unless scheduled rotation is disabled.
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
                secret:
                  description: Options for the delivered Secret. Changing them does not rotate the credential.
                  type: object
                  properties:
                    cloudName:
                      description: >-
                        The name of the cloud in clouds.yaml. Defaults to the ControlPlane's cloudName, which is admin unless
                        the platform team has changed it.
                      type: string
                      minLength: 1
                      maxLength: 255
                    formats:
                      description: >-
                        Additional keys for the Secret. Env adds the OS_* variables, for envFrom. CloudConf adds cloud.conf,
                        for cloud-provider-openstack and its CSI drivers.
                      type: array
                      x-kubernetes-list-type: set
                      items:
                        description: One format.
                        type: string
                        enum: [Env, CloudConf]
                    caFile:
                      description: >-
                        The absolute path at which your pods mount the Secret's cacert key. If Keystone uses a private
                        CA, this path is written to clouds.yaml, OS_CACERT and cloud.conf. If unset, cloud.conf uses
                        /etc/config/cacert, and no path is written to clouds.yaml or OS_CACERT.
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
                    CredentialReady reports the state of the credential, and DeliveryReady the state of the Secret.
                    Ready is True when both are True.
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
                credentialID:
                  description: The current credential's ID in Keystone.
                  type: string
                  maxLength: 1024
                credentialGeneration:
                  description: >-
                    The generation of the current credential. It starts at 1 and increases with each rotation.
                  type: integer
                  format: int64
                credentialExpiresAt:
                  description: >-
                    When the current credential expires in Keystone. Not set if it was created while scheduled rotation
                    was disabled.
                  type: string
                  format: date-time
                deliveredCredentialExpiresAt:
                  description: >-
                    When the credential in the Secret expires. Set only while the Secret still contains a previous
                    credential.
                  type: string
                  format: date-time
                lastRotation:
                  description: When the current credential became active.
                  type: string
                  format: date-time
                nextRotation:
                  description: When the next scheduled rotation is due. Not set if scheduled rotation is disabled.
                  type: string
                  format: date-time
                previousCredentialID:
                  description: The previous credential's ID in Keystone. Set during its grace period.
                  type: string
                  maxLength: 1024
                previousCredentialGeneration:
                  description: The generation of the previous credential. Set during its grace period.
                  type: integer
                  format: int64
                olderCredentialDeleteAt:
                  description: >-
                    When the oldest credential is deleted. Set only while a change of roles has left more than
                    one credential in its grace period.
                  type: string
                  format: date-time
                previousCredentialDeleteAt:
                  description: >-
                    When the grace period expires and the previous credential is deleted. The credential is kept longer
                    if the Secret still contains it.
                  type: string
                  format: date-time
                revokedGeneration:
                  description: All credentials up to this generation have been revoked by c5c3-orders rotate --now.
                  type: integer
                  format: int64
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
