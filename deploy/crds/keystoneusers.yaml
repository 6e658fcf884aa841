# An order for one Keystone user. Every rule is here, in CEL: there is no webhook, because a target cluster runs none.
# The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: keystoneusers.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: KeystoneUser
    listKind: KeystoneUserList
    plural: keystoneusers
    singular: keystoneuser
    categories: [c5c3]
    shortNames: [ksuser]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: ControlPlane, type: string, jsonPath: .spec.controlPlaneRef.name}
        - {name: Generation, type: integer, jsonPath: .status.passwordGeneration}
        - {name: NextRotation, type: string, jsonPath: .status.nextPasswordRotation}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        # The first False condition names the cause. Ready's own reason would only be NotAllReady.
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: >-
            Requests a Keystone user in the ControlPlane's admin domain. The ControlPlane must list this namespace in
            spec.namespaceAssignments. The operator writes the password to the Secret <name>-credentials and rotates it
            on a schedule. The credential is unscoped unless secret.projectRef references a project on which the user
            has a role. Deleting the order deletes the user. The deletion is blocked while a KeystoneRoleAssignment or
            KeystoneApplicationCredential in this namespace references the order.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, KeystoneUser.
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
                      message: controlPlaneRef.name is immutable; delete and re-create the KeystoneUser to move it to another ControlPlane
                    # The declared values are compared, so adding or removing the field is a change as well. `namespace` is a
                    # reserved word in CEL, hence the underscores.
                    - rule: >-
                        has(self.__namespace__) == has(oldSelf.__namespace__) &&
                        (!has(self.__namespace__) || self.__namespace__ == oldSelf.__namespace__)
                      message: controlPlaneRef.namespace is immutable; delete and re-create the KeystoneUser to move it to another ControlPlane
                userName:
                  description: >-
                    The user's name in Keystone. Defaults to metadata.name. Immutable. The name must not be in use,
                    because the operator never adopts an existing user for this kind.
                  type: string
                  minLength: 1
                  maxLength: 255
                  pattern: ^[^,]+$
                passwordGeneration:
                  description: >-
                    Set this higher than status.passwordGeneration to rotate the password immediately. Scheduled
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
                      message: passwordGeneration is at most 1000000000
                rotation:
                  description: >-
                    The rotation schedule for the password. Specify durations in hours, minutes and seconds, such as
                    720h or 1h30m.
                  type: object
                  default: {}
                  properties:
                    interval:
                      description: >-
                        The time between rotations, from 1m to 87600h. 0s disables scheduled rotation. The previous
                        password stops working immediately after a rotation, so workloads should use a
                        KeystoneApplicationCredential instead.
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
                    projectRef:
                      description: >-
                        A KeystoneProject in this namespace to scope the credential to. The Secret is not created until
                        the user has a role on that project. If unset, the credential is unscoped.
                      type: object
                      required: [name]
                      properties:
                        name:
                          description: The name of the KeystoneProject.
                          type: string
                          minLength: 1
                          maxLength: 253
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
                    UserReady reports the state of the user, and DeliveryReady the state of the Secret. Ready is True
                    when both are True.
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
                userID:
                  description: The user's ID in Keystone, once it exists.
                  type: string
                  maxLength: 1024
                passwordGeneration:
                  description: The generation of the current password. It starts at 1 and increases with each rotation.
                  type: integer
                  format: int64
                passwordExpiresAt:
                  description: When the password expires in Keystone. Not set if it does not expire.
                  type: string
                  format: date-time
                lastPasswordRotation:
                  description: When the password was last set.
                  type: string
                  format: date-time
                nextPasswordRotation:
                  description: >-
                    When the next scheduled password rotation is due. Not set if scheduled rotation is disabled or the
                    user has no password yet.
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
            # The effective name is compared, so writing out the default is admitted and everything else is a rename.
            - rule: >-
                (has(self.spec.userName) ? self.spec.userName : self.metadata.name) ==
                (has(oldSelf.spec.userName) ? oldSelf.spec.userName : oldSelf.metadata.name)
              message: userName is immutable; delete and re-create the KeystoneUser to rename its user
              fieldPath: .spec.userName
