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
            Registers a service with the Keystone of a ControlPlane: its entry in the service catalog, an account that it
            logs in with, or both. The account's credentials are delivered beside this object, in the Secret
            <metadata.name>-credentials. The plane's own namespace, its services' namespaces and those that its
            spec.korc.serviceRegistrations.allowedNamespaces lists may register. Deleting the object deletes what it made
            or took over; a project that it only references stays.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: Version of this API, c5c3.io/v1alpha1.
              type: string
            kind:
              description: Kind of this object, KeystoneService.
              type: string
            metadata:
              type: object
            spec:
              description: What you order. Set catalog, account, or both. Either can be added or removed later.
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
                      message: controlPlaneRef.name is immutable; delete and re-create the KeystoneService to move it to another ControlPlane
                catalog:
                  description: The service's entry in the catalog.
                  type: object
                  required: [serviceType]
                  properties:
                    serviceType:
                      description: >-
                        The type of the service, such as image. It cannot be identity. Cannot change after creation.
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
                      description: >-
                        The name of the service in the catalog. Defaults to metadata.name. Cannot change after creation.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^[^,]+$
                    adopt:
                      description: >-
                        If true, an existing service of this type and name is taken over. It is then deleted with the order.
                      type: boolean
                    endpoints:
                      description: The service's URLs, at most one for each interface. The list may be empty.
                      type: array
                      maxItems: 3
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [interface]
                      items:
                        description: One address.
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
                      description: Not served. CatalogReady is False while it is set, unless CobaltCore has given this order a system role.
                      type: array
                      items:
                        description: One limit, with resourceName and defaultLimit. It is stored as it is written.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                account:
                  description: The account that the service logs in with.
                  type: object
                  required: [project]
                  properties:
                    userName:
                      description: The user's name in Keystone. Defaults to metadata.name. Cannot change after creation.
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
                      description: If true, an existing user of this name is taken over. It is then deleted with the order.
                      type: boolean
                    project:
                      description: The project that the account works in. Cannot change.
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
                            If true, the project is created, and is deleted with the order. Otherwise it must exist already,
                            and is never deleted.
                          type: boolean
                      x-kubernetes-validations:
                        # Absent and false mean the same.
                        - rule: (has(self.create) && self.create) == (has(oldSelf.create) && oldSelf.create)
                          message: project.create is immutable; delete and re-create the KeystoneService to change who owns the project
                    roles:
                      description: Roles of the user on the project. Each must exist in Keystone.
                      type: array
                      maxItems: 32
                      items:
                        description: The name of a role. K-ORC itself takes at most 64 characters.
                        type: string
                        minLength: 1
                        maxLength: 255
                        pattern: ^[^,]+$
                    systemRoles:
                      description: Has no effect. It is accepted so that manifests written for CobaltCore stay valid.
                      type: array
                      items:
                        description: One role.
                        type: string
                    credentialType:
                      description: >-
                        The kind of login in the Secret. Defaults to Password, and can change at any time. A replaced
                        password stops working at once. A replaced ApplicationCredential works for rotation.gracePeriod. An
                        ApplicationCredential needs at least one entry in roles.
                      type: string
                      enum: [Password, ApplicationCredential]
                    # The operator applies the defaults of the durations, so that a stored object reads back as it was written.
                    rotation:
                      description: >-
                        The schedule on which the delivered credential is replaced. Write durations in hours, minutes and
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
                            The time between two credentials if mode is Scheduled, from 1m to 87600h. Defaults to 720h. 0s
                            turns the schedule off.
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
                            How long a replaced application credential still works. Defaults to 24h. It must be shorter than
                            the interval, unless that is 0s. Ignored for a password.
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
              x-kubernetes-validations:
                - rule: "!has(self.secret) || has(self.account)"
                  message: spec.secret needs spec.account, because only an account is delivered
                - rule: has(self.catalog) || has(self.account)
                  message: at least one of spec.catalog or spec.account must be set
            status:
              description: The observed state. Written by the operator alone.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: >-
                    CatalogReady reports on spec.catalog, and AccountReady on spec.account. Each is True if its part is not
                    ordered. Ready is True when both are.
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
                catalog:
                  description: The state of spec.catalog. Absent if that is not set.
                  type: object
                  properties:
                    serviceID:
                      description: The service's id in Keystone, once it exists.
                      type: string
                      maxLength: 1024
                    otherServiceIDs:
                      description: The ids of up to three other services that have this type or an alias of it.
                      type: array
                      items:
                        description: One id.
                        type: string
                        maxLength: 1024
                    endpoints:
                      description: One entry for each endpoint of the spec.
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
                            description: The endpoint's id in Keystone, once it exists.
                            type: string
                            maxLength: 1024
                account:
                  description: The state of spec.account. Absent if that is not set.
                  type: object
                  properties:
                    secretName:
                      description: The Secret in this namespace that the credentials are delivered in.
                      type: string
                    userID:
                      description: The user's id in Keystone, once it exists.
                      type: string
                      maxLength: 1024
                    projectID:
                      description: The project's id in Keystone, once it is known.
                      type: string
                      maxLength: 1024
                    passwordGeneration:
                      description: >-
                        The number of the password that was requested last, starting at 1. It works and is in the Secret when
                        AccountReady is True.
                      type: integer
                      format: int64
                    passwordExpiresAt:
                      description: When Keystone stops accepting the password. Absent if it does not expire.
                      type: string
                      format: date-time
                    lastPasswordRotation:
                      description: When a new password was last asked for.
                      type: string
                      format: date-time
                    nextPasswordRotation:
                      description: When the schedule replaces the password next. Absent without a schedule.
                      type: string
                      format: date-time
                    scheduledFrom:
                      description: The start of the first interval, if the schedule was turned on for an existing account.
                      type: string
                      format: date-time
                    unknownChildren:
                      description: >-
                        Objects that have the order's labels, but were not created by c5c3-orders. They are left alone until
                        the order is deleted.
                      type: array
                      items:
                        description: Kind, namespace and name of one object.
                        type: string
                    applicationCredential:
                      description: The state of the account's application credential, with credentialType ApplicationCredential.
                      type: object
                      properties:
                        credentialID:
                          description: The current credential's id in Keystone.
                          type: string
                          maxLength: 1024
                        credentialGeneration:
                          description: The number of the current credential. It starts at 1 and rises with each rotation.
                          type: integer
                          format: int64
                        credentialExpiresAt:
                          description: >-
                            When the current credential expires in Keystone. Absent if it was created without a schedule.
                          type: string
                          format: date-time
                        deliveredCredentialExpiresAt:
                          description: >-
                            When the credential in the Secret expires. Present only while the Secret still contains an older
                            credential than the current one.
                          type: string
                          format: date-time
                        lastRotation:
                          description: When the current credential came into use.
                          type: string
                          format: date-time
                        nextRotation:
                          description: When the schedule replaces the credential next. Absent with the schedule off.
                          type: string
                          format: date-time
                        previousCredentialID:
                          description: Keystone's id of the replaced credential, during its grace period.
                          type: string
                          maxLength: 1024
                        previousCredentialGeneration:
                          description: Generation of the replaced credential, during its grace period.
                          type: integer
                          format: int64
                        previousCredentialDeleteAt:
                          description: >-
                            When the grace period ends and the replaced credential is deleted. It is kept longer if the
                            Secret still contains it.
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
