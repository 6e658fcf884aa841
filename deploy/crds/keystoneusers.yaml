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
            Orders one Keystone user, in the admin domain of a ControlPlane that assigns this namespace to its owner
            (spec.namespaceAssignments). The password is delivered as the Secret <name>-credentials and rotated on a
            schedule. The login is unscoped unless secret.projectRef names a project on which the user has a role.
            Deleting the order deletes the user, once no KeystoneRoleAssignment and no KeystoneApplicationCredential of
            this namespace names the order any more.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: Version of this API, c5c3.io/v1alpha1.
              type: string
            kind:
              description: Kind of this object, KeystoneUser.
              type: string
            metadata:
              type: object
            spec:
              description: What you order.
              type: object
              required: [controlPlaneRef]
              properties:
                controlPlaneRef:
                  description: >-
                    The ControlPlane to order from. Your platform team tells you its name and namespace. If it does not exist
                    yet, the order waits. Cannot change after creation.
                  type: object
                  required: [name]
                  properties:
                    name:
                      description: The ControlPlane's metadata.name.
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
                    The user's name in Keystone. Defaults to metadata.name. Cannot change after creation. The name must be
                    unused, because an existing user is never taken over.
                  type: string
                  minLength: 1
                  maxLength: 255
                  pattern: ^[^,]+$
                passwordGeneration:
                  description: >-
                    Set this above status.passwordGeneration to replace the password now. Scheduled rotations raise only the
                    number in the status. Lowering or removing the field has no effect. At most 1000000000.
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
                    The schedule on which the password is replaced. Write durations in hours, minutes and seconds, such as
                    720h or 1h30m.
                  type: object
                  default: {}
                  properties:
                    interval:
                      description: >-
                        Time between two passwords, from 1m to 87600h. 0s turns the schedule off. The old password stops
                        working at once, so unattended clients should use a KeystoneApplicationCredential.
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
                  description: Options for the delivered Secret. Changing them does not replace the credential.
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
                        A KeystoneProject in this namespace. The delivered login is scoped to that project, and is first
                        delivered when the user has a role on it. If unset, the login is unscoped.
                      type: object
                      required: [name]
                      properties:
                        name:
                          description: The KeystoneProject's metadata.name.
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
                        The absolute path at which your pods mount the key cacert. If Keystone has a private CA, this path is
                        written into clouds.yaml, OS_CACERT and cloud.conf. If unset, cloud.conf has /etc/config/cacert, and
                        the other two have no path.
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
                  description: UserReady reports on the user, and DeliveryReady on the Secret. Ready is True when both are.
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
                  description: The last value of the annotation c5c3.io/resync-requested-at that the operator has acted on.
                  type: string
                userID:
                  description: The user's id in Keystone, once it exists.
                  type: string
                  maxLength: 1024
                passwordGeneration:
                  description: The number of the current password. It starts at 1 and rises with each rotation.
                  type: integer
                  format: int64
                passwordExpiresAt:
                  description: When Keystone stops accepting the password. Absent if it does not expire.
                  type: string
                  format: date-time
                lastPasswordRotation:
                  description: When the password was last set.
                  type: string
                  format: date-time
                nextPasswordRotation:
                  description: When the schedule replaces the password next. Absent with the schedule off and before the first password.
                  type: string
                  format: date-time
                secretName:
                  description: Name of the delivered Secret, beside the order.
                  type: string
                secretKeys:
                  description: Keys of the delivered Secret.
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
