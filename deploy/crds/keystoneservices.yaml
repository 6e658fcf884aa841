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
              description: The desired registration. At least one of catalog and account; either may be added or removed whole later.
              type: object
              required: [controlPlaneRef]
              properties:
                controlPlaneRef:
                  description: >-
                    The ControlPlane to register with. It need not exist yet: a registration that names an absent one
                    waits and reports it. Cannot change after creation; delete and re-create the object to move it.
                  type: object
                  required: [name]
                  properties:
                    name:
                      description: The ControlPlane's metadata.name.
                      type: string
                      minLength: 1
                      maxLength: 253
                    namespace:
                      description: >-
                        The ControlPlane's namespace. Without it, the object's own, which may be written out later.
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
                        Type of the service, image for example. Cannot change. The identity entry is the plane's own.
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
                        Name of the service in the catalog. Without it, metadata.name; the stored object keeps the field
                        empty. The name that results cannot change.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^[^,]+$
                    adopt:
                      description: >-
                        Consent to take over an entry of this type and name that exists already. It is then deleted with
                        the object.
                      type: boolean
                    endpoints:
                      description: The service's addresses, one per interface. An entry without any is complete, too.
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
                            description: Who the address is for.
                            type: string
                            enum: [public, internal, admin]
                          url:
                            description: >-
                              The address, https://image.example.com/v2 for example. Keystone expands the placeholder
                              $(project_id)s in it, and does not support escapes such as %20.
                            type: string
                            maxLength: 225 # Keystone's own limit
                            pattern: ^https?://[^\s/]+
                            x-kubernetes-validations:
                              - rule: isURL(self) && url(self).getScheme() in ['http', 'https'] && url(self).getHostname() != ''
                                message: url must be an absolute http or https URL with a host; write a placeholder as $(project_id)s, not %(project_id)s
                              # Keystone uses the URL as a Python format string, so it refuses or garbles an escape such as %20. A stored URL stays valid.
                              - rule: >-
                                  (oldSelf.hasValue() && oldSelf.value() == self) || self.replace('$(', '%(').matches(
                                  '^([^%]|%%|%[(](project_id|tenant_id|user_id|compute_host|public_endpoint)[)]s)*$')
                                optionalOldSelf: true
                                message: >-
                                  url has a percent sign or a placeholder that Keystone cannot expand; remove escapes such as %20, and use only
                                  $(project_id)s, $(tenant_id)s, $(user_id)s, $(compute_host)s or $(public_endpoint)s
                    registeredLimits:
                      description: CobaltCore's default quotas of the service. Accepted, and not served.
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
                      description: >-
                        Name of the user in Keystone. Without it, metadata.name; the stored object keeps the field empty.
                        The name that results cannot change.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^[^,]+$
                    domainName:
                      description: >-
                        Domain of the user and the project. Without it, the ControlPlane's admin domain. Cannot be set,
                        changed or cleared later. K-ORC itself takes at most 64 characters.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^[^,]+$
                    adopt:
                      description: >-
                        Consent to take over a user of this name that exists already. It is then deleted with the object.
                      type: boolean
                    project:
                      description: The project that the account works in. Cannot change.
                      type: object
                      required: [name]
                      properties:
                        name:
                          description: Name of the project in Keystone. K-ORC itself takes at most 64 characters.
                          type: string
                          minLength: 1
                          maxLength: 255
                          pattern: ^[^,]+$
                          x-kubernetes-validations:
                            - rule: self == oldSelf
                              message: project.name is immutable; delete and re-create the KeystoneService to use another project
                        create:
                          description: >-
                            Whether the project is created, and deleted with the object. Without it, a project that exists
                            is referenced and never deleted.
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
                        description: Name of one role. K-ORC itself takes at most 64 characters.
                        type: string
                        minLength: 1
                        maxLength: 255
                        pattern: ^[^,]+$
                    systemRoles:
                      description: CobaltCore's roles of the user on the system. Accepted, and not served.
                      type: array
                      items:
                        description: Name of one role.
                        type: string
                    credentialType:
                      description: >-
                        The login in the delivered clouds.yaml. Without it, Password. A replaced password stops working at
                        once. A replaced ApplicationCredential works for rotation.gracePeriod, and the account needs a
                        role on its project to get one. May change at any time.
                      type: string
                      enum: [Password, ApplicationCredential]
                    # The operator applies the defaults of the durations, so that a stored object reads back as it was written.
                    rotation:
                      description: When the delivered credential is replaced. Durations are written as in Go, 720h or 1h30m.
                      type: object
                      properties:
                        mode:
                          description: Manual rotates on request (c5c3-orders rotate). Scheduled also rotates after every interval.
                          type: string
                          enum: [Manual, Scheduled]
                          default: Manual
                        interval:
                          description: >-
                            Time between two credentials with mode Scheduled, from 1m to 87600h. Without it, 720h. 0s turns the
                            schedule off.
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
                            How long a replaced application credential still works. Without it, 24h. Shorter than the interval,
                            unless that is 0s. Ignored with credentialType Password.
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
                  description: >-
                    What the delivered Secret holds beyond its usual keys. A change causes no rotation.
                    CobaltCore does not have this block.
                  type: object
                  properties:
                    cloudName:
                      description: Name of the entry in clouds.yaml. Without it, the ControlPlane's cloudName, which is admin by default.
                      type: string
                      minLength: 1
                      maxLength: 255
                    formats:
                      description: >-
                        Further keys. Env adds the OS_* variables for envFrom. CloudConf adds cloud.conf for
                        cloud-provider-openstack and its CSI drivers.
                      type: array
                      x-kubernetes-list-type: set
                      items:
                        description: One format.
                        type: string
                        enum: [Env, CloudConf]
                    caFile:
                      description: >-
                        The absolute path at which consumers mount the key cacert. If Keystone has its own CA, clouds.yaml,
                        OS_CACERT and cloud.conf name this path. Without it, only cloud.conf names one: /etc/config/cacert.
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
                    The conditions, one entry per type. CatalogReady and AccountReady say how far the two
                    blocks are, and are True for one that is not declared; Ready sums up.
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
                  description: The value of the annotation c5c3.io/resync-requested-at that was handled last.
                  type: string
                catalog:
                  description: The state of the catalog block. Absent while that is not declared.
                  type: object
                  properties:
                    serviceID:
                      description: The service's id in Keystone, once it exists.
                      type: string
                      maxLength: 1024
                    otherServiceIDs:
                      description: Up to three other services of this type or an alias, which CatalogReady's message names.
                      type: array
                      items:
                        description: The id of one service in Keystone.
                        type: string
                        maxLength: 1024
                    endpoints:
                      description: One row per declared endpoint.
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [interface]
                      items:
                        description: One endpoint.
                        type: object
                        required: [interface]
                        properties:
                          interface:
                            description: Which of the declared endpoints it is.
                            type: string
                            enum: [public, internal, admin]
                          id:
                            description: The endpoint's id in Keystone, once it exists.
                            type: string
                            maxLength: 1024
                account:
                  description: The state of the account block. Absent while that is not declared.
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
                        Which password is wanted, counted from 1. AccountReady reports whether it is the one that works and
                        the one that is delivered.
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
                      description: Where the first interval is counted from, for an account that existed before its schedule.
                      type: string
                      format: date-time
                    unknownChildren:
                      description: Objects with the order's labels that c5c3-orders does not serve. They stay until the order is deleted.
                      type: array
                      items:
                        description: Kind, namespace and name of one object.
                        type: string
                    applicationCredential:
                      description: The state of the account's application credential, with credentialType ApplicationCredential.
                      type: object
                      properties:
                        credentialID:
                          description: Keystone's id of the live credential, which is delivered or about to be.
                          type: string
                          maxLength: 1024
                        credentialGeneration:
                          description: Generation of the live credential, which is delivered or about to be.
                          type: integer
                          format: int64
                        credentialExpiresAt:
                          description: When that credential expires in Keystone. Absent for one made with the schedule off.
                          type: string
                          format: date-time
                        lastRotation:
                          description: When that credential became the live one.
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
                          description: When the grace period ends. The replaced credential is kept longer while the delivered Secret holds it.
                          type: string
                          format: date-time
                        revokedGeneration:
                          description: Set by rotate --now, once all generations up to this one have ended.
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
