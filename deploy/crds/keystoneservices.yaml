# A registration with Keystone: a catalog entry, a service account, or both. Served only on the management cluster. All rules are here, in
# CEL, except the one in keystoneservices-policy.yaml, which needs the object's namespace.
# The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: keystoneservices.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: KeystoneService
    listKind: KeystoneServiceList
    plural: keystoneservices
    singular: keystoneservice
    categories: [c5c3]
    shortNames: [kssvc]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: ControlPlane, type: string, jsonPath: .spec.controlPlaneRef.name}
        - {name: Type, type: string, jsonPath: .spec.catalog.serviceType}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        # The first False condition names the cause. Ready's own reason would only be NotAllReady.
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: >-
            Registers a service with a ControlPlane's Keystone by creating a catalog entry, a service account, or both.
            The account's credentials are written to the Secret <metadata.name>-credentials in the same namespace.
            KeystoneServices are allowed in the ControlPlane's namespace, in the namespaces of its services, and in
            those listed in its spec.korc.serviceRegistrations.allowedNamespaces. Deleting the order deletes the
            resources that it created or adopted. A project that it only references is kept.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, KeystoneService.
              type: string
            metadata:
              type: object
            spec:
              description: >-
                The desired state of the order. Set catalog, account, or both. Either can be added or removed later.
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
                      message: controlPlaneRef.name is immutable; delete and re-create the KeystoneService to move it to another ControlPlane
                catalog:
                  description: The service's entry in the catalog.
                  type: object
                  required: [serviceType]
                  properties:
                    serviceType:
                      description: The type of the service, such as image. It cannot be identity. Immutable.
                      type: string
                      minLength: 1
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      x-kubernetes-validations:
                        - rule: self != 'identity'
                          message: the identity catalog entry is ControlPlane-owned; register another serviceType
                        - rule: self == oldSelf
                          message: serviceType is immutable; delete and re-create the KeystoneService to register another type
                    serviceName:
                      description: The name of the service in the catalog. Defaults to metadata.name. Immutable.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^[^,]+$
                    adopt:
                      description: >-
                        If true, the order adopts an existing service with this type and name. The adopted service is
                        deleted when the order is deleted.
                      type: boolean
                    endpoints:
                      description: The service's URLs, at most one for each interface. The list may be empty.
                      type: array
                      maxItems: 3
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [interface]
                      items:
                        description: One endpoint.
                        type: object
                        required: [interface, url]
                        properties:
                          interface:
                            description: The interface under which the catalog lists the URL.
                            type: string
                            enum: [public, internal, admin]
                          url:
                            description: >-
                              The URL, such as https://image.example.com/v2. It may contain $(project_id)s, which Keystone
                              replaces with the project of the token. Escapes such as %20 are not allowed.
                            type: string
                            maxLength: 225 # Keystone's own limit
                            pattern: ^https?://[^\s/]+
                            x-kubernetes-validations:
                              - rule: isURL(self) && url(self).getScheme() in ['http', 'https'] && url(self).getHostname() != ''
                                message: url must be an absolute http or https URL with a host; write a placeholder as $(project_id)s, not %(project_id)s
                              # Keystone uses the URL as a Python format string, so it refuses or garbles an escape such as %20. A stored URL stays valid.
                              # Keystone accepts $(compute_host)s too, but has no value for it, and leaves such an endpoint out of every catalog.
                              - rule: >-
                                  (oldSelf.hasValue() && oldSelf.value() == self) || self.replace('$(', '%(').matches(
                                  '^([^%]|%%|%[(](project_id|tenant_id|user_id|public_endpoint)[)]s)*$')
                                optionalOldSelf: true
                                message: >-
                                  url has a percent sign or a placeholder that Keystone cannot expand; remove escapes such as %20, and use only
                                  $(project_id)s, $(tenant_id)s, $(user_id)s or $(public_endpoint)s
                    registeredLimits:
                      description: >-
                        Not supported. CatalogReady is False while this field is set, unless the account already has
                        a system role from another operator.
                      type: array
                      items:
                        description: One limit, with resourceName and defaultLimit. It is stored unchanged.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                account:
                  description: The Keystone account that the service authenticates with.
                  type: object
                  required: [project]
                  properties:
                    userName:
                      description: The user's name in Keystone. Defaults to metadata.name. Immutable.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^[^,]+$
                    domainName:
                      description: >-
                        The domain of the user and the project. Defaults to the domain of the ControlPlane's admin project.
                        Cannot be set, changed or removed after creation. Use at most 64 characters.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^[^,]+$
                    adopt:
                      description: >-
                        If true, the order adopts an existing user with this name. The adopted user is deleted when the
                        order is deleted.
                      type: boolean
                    project:
                      description: The project that the account is scoped to. Immutable.
                      type: object
                      required: [name]
                      properties:
                        name:
                          description: The project's name in Keystone. Use at most 64 characters.
                          type: string
                          minLength: 1
                          maxLength: 255
                          pattern: ^[^,]+$
                          x-kubernetes-validations:
                            - rule: self == oldSelf
                              message: project.name is immutable; delete and re-create the KeystoneService to use another project
                        create:
                          description: >-
                            If true, the operator creates the project, and deletes it when the order is deleted, unless
                            it is in use, another order uses it, or the namespace assignment has retainProjects.
                            Otherwise, the project must already exist and is never deleted.
                          type: boolean
                      x-kubernetes-validations:
                        # Absent and false mean the same.
                        - rule: (has(self.create) && self.create) == (has(oldSelf.create) && oldSelf.create)
                          message: project.create is immutable; delete and re-create the KeystoneService to change who owns the project
                    roles:
                      description: The roles to grant the user on the project. Each role must exist in Keystone.
                      type: array
                      maxItems: 32
                      items:
                        description: The name of a role. K-ORC accepts at most 64 characters.
                        type: string
                        minLength: 1
                        maxLength: 255
                        pattern: ^[^,]+$
                    systemRoles:
                      description: Has no effect.
                      type: array
                      items:
                        description: One role.
                        type: string
                    credentialType:
                      description: >-
                        The type of credential in the Secret. Defaults to Password, and can be changed at any time.
                        After a rotation, the previous password stops working immediately, whereas the previous
                        application credential stays valid for rotation.gracePeriod. After a change of the type, the
                        previous credential also stays valid for that period. ApplicationCredential requires at least
                        one entry in roles.
                      type: string
                      enum: [Password, ApplicationCredential]
                    # The operator applies the defaults of the durations, so that a stored object reads back as it was written.
                    rotation:
                      description: >-
                        The rotation schedule for the delivered credential. Specify durations in hours, minutes and
                        seconds, such as 720h or 1h30m.
                      type: object
                      properties:
                        mode:
                          description: Manual rotates on request (c5c3-orders rotate). Scheduled also rotates after every interval.
                          type: string
                          enum: [Manual, Scheduled]
                          default: Manual
                        interval:
                          description: >-
                            The time between rotations if mode is Scheduled, from 1m to 87600h. Defaults to 720h. 0s
                            disables scheduled rotation.
                          type: string
                          maxLength: 64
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
                            How long the previous credential stays valid after an application credential is rotated, or
                            after credentialType is changed. Defaults to 24h. For application credentials, it must be
                            shorter than the interval, unless the interval is 0s.
                          type: string
                          maxLength: 64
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
                    - rule: >-
                        !has(self.credentialType) || self.credentialType != 'ApplicationCredential' || !has(self.rotation) ||
                        (has(self.rotation.interval) &&
                        !self.rotation.interval.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$')) ||
                        (has(self.rotation.gracePeriod) &&
                        !self.rotation.gracePeriod.matches('^[-+]?(0|(([0-9]{1,6}([.][0-9]*)?|[.][0-9]+)h|([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|µs|μs|ms|s|m))+)$')) ||
                        duration(has(self.rotation.interval) ? self.rotation.interval : '720h') < duration('1m') ||
                        duration(has(self.rotation.gracePeriod) ? self.rotation.gracePeriod : '24h') <
                        duration(has(self.rotation.interval) ? self.rotation.interval : '720h')
                      message: rotation.gracePeriod must be shorter than rotation.interval; it is 24h by default, so for 24h or less set gracePeriod too
                      fieldPath: .rotation
                    # The declared values are compared: writing out the admin domain is a change as well, since that may change in place.
                    - rule: >-
                        has(self.domainName) == has(oldSelf.domainName) &&
                        (!has(self.domainName) || self.domainName == oldSelf.domainName)
                      message: domainName is immutable; delete and re-create the KeystoneService to move its account to another domain
                      fieldPath: .domainName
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
              x-kubernetes-validations:
                - rule: "!has(self.secret) || has(self.account)"
                  message: spec.secret needs spec.account, because a Secret is created only for an account
                - rule: has(self.catalog) || has(self.account)
                  message: at least one of spec.catalog or spec.account must be set
            status:
              description: The observed state. Only the operator writes it.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: >-
                    CatalogReady reports the state of spec.catalog, and AccountReady the state of spec.account. If one
                    of these fields is not set, its condition is True. Ready is True when both are True.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: One condition of the object.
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
                catalog:
                  description: The state of the catalog entry. Present only if spec.catalog is set.
                  type: object
                  properties:
                    serviceID:
                      description: The service's ID in Keystone, once it exists.
                      type: string
                      maxLength: 1024
                    otherServiceIDs:
                      description: The IDs of up to three other services that have this type or an alias of it.
                      type: array
                      items:
                        description: One ID.
                        type: string
                        maxLength: 1024
                    endpoints:
                      description: One entry for each endpoint in the spec.
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [interface]
                      items:
                        description: One endpoint.
                        type: object
                        required: [interface]
                        properties:
                          interface:
                            description: The endpoint's interface.
                            type: string
                            enum: [public, internal, admin]
                          id:
                            description: The endpoint's ID in Keystone, once it exists.
                            type: string
                            maxLength: 1024
                account:
                  description: The state of the account. Present only if spec.account is set.
                  type: object
                  properties:
                    secretName:
                      description: The name of the Secret in this namespace that contains the credentials.
                      type: string
                    userID:
                      description: The user's ID in Keystone, once it exists.
                      type: string
                      maxLength: 1024
                    projectID:
                      description: The project's ID in Keystone, once it is known.
                      type: string
                      maxLength: 1024
                    passwordGeneration:
                      description: >-
                        The generation of the most recently requested password, starting at 1. When AccountReady is
                        True, that password is valid and is in the Secret.
                      type: integer
                      format: int64
                    passwordExpiresAt:
                      description: When the password expires in Keystone. Not set if it does not expire.
                      type: string
                      format: date-time
                    lastPasswordRotation:
                      description: When a new password was last requested.
                      type: string
                      format: date-time
                    nextPasswordRotation:
                      description: >-
                        When the next scheduled password rotation is due. Not set if scheduled rotation is disabled.
                      type: string
                      format: date-time
                    scheduledFrom:
                      description: >-
                        The start of the first rotation interval, if scheduled rotation was enabled for an existing
                        account.
                      type: string
                      format: date-time
                    previousPasswordGeneration:
                      description: >-
                        The generation of a password that is still valid, and that the Secret may have contained before
                        credentialType was changed to ApplicationCredential.
                      type: integer
                      format: int64
                    previousPasswordDeleteAt:
                      description: >-
                        When the grace period of that password expires and it is revoked. Set once the Secret no longer
                        contains the password.
                      type: string
                      format: date-time
                    unknownChildren:
                      description: >-
                        Objects that have the order's labels, but were not created by c5c3-orders. They are left alone until
                        the order is deleted.
                      type: array
                      items:
                        description: The kind, namespace and name of an object.
                        type: string
                    applicationCredential:
                      description: >-
                        The state of the account's application credential, if credentialType is ApplicationCredential.
                      type: object
                      properties:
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
                            When the current credential expires in Keystone. Not set if it was created while scheduled
                            rotation was disabled.
                          type: string
                          format: date-time
                        deliveredCredentialExpiresAt:
                          description: >-
                            When the credential in the Secret expires. Set only while the Secret still contains a
                            previous credential.
                          type: string
                          format: date-time
                        lastRotation:
                          description: When the current credential became active.
                          type: string
                          format: date-time
                        nextRotation:
                          description: >-
                            When the next scheduled rotation is due. Not set if scheduled rotation is disabled.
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
                            When the grace period expires and the previous credential is deleted. The credential is kept
                            longer if the Secret still contains it.
                          type: string
                          format: date-time
                        revokedGeneration:
                          description: All credentials up to this generation have been revoked by c5c3-orders rotate --now.
                          type: integer
                          format: int64
          x-kubernetes-validations:
            # Children carry the name as a label value, which is limited to 63 bytes. The rule applies only on creation: names never change,
            # and an object older than the rule must still be able to lose its finalizer. CEL counts code points, which equal bytes here
            # because metadata.name is ASCII.
            - rule: oldSelf.hasValue() || self.metadata.name.size() <= 63
              optionalOldSelf: true
              message: metadata.name must be at most 63 bytes
            # Effective names are compared, so writing out the default is admitted and everything else is a rename. A block that is added or
            # removed whole is compared with nothing.
            - rule: >-
                !has(self.spec.catalog) || !has(oldSelf.spec.catalog) ||
                (has(self.spec.catalog.serviceName) ? self.spec.catalog.serviceName : self.metadata.name) ==
                (has(oldSelf.spec.catalog.serviceName) ? oldSelf.spec.catalog.serviceName : oldSelf.metadata.name)
              message: serviceName is immutable; delete and re-create the KeystoneService to rename its catalog entry
              fieldPath: .spec.catalog.serviceName
            - rule: >-
                !has(self.spec.account) || !has(oldSelf.spec.account) ||
                (has(self.spec.account.userName) ? self.spec.account.userName : self.metadata.name) ==
                (has(oldSelf.spec.account.userName) ? oldSelf.spec.account.userName : oldSelf.metadata.name)
              message: userName is immutable; delete and re-create the KeystoneService to rename its user
              fieldPath: .spec.account.userName
