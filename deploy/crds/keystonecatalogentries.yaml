# An order for one service in Keystone's catalog.
# Every rule is here, in CEL, because there is no webhook. The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: keystonecatalogentries.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: KeystoneCatalogEntry
    listKind: KeystoneCatalogEntryList
    plural: keystonecatalogentries
    singular: keystonecatalogentry
    categories: [c5c3]
    shortNames: [kscatalog]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: ControlPlane, type: string, jsonPath: .spec.controlPlaneRef.name}
        - {name: Type, type: string, jsonPath: .spec.serviceType}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        # The first False condition names the cause. Ready's own reason would only be NotAllReady.
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: >-
            Registers a service and its endpoints in the Keystone catalog. The ControlPlane must set allowCatalogEntries
            for this namespace in spec.namespaceAssignments. Deleting the order removes the service and its endpoints.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, KeystoneCatalogEntry.
              type: string
            metadata:
              type: object
            spec:
              description: The desired state of the order.
              type: object
              required: [controlPlaneRef, serviceType]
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
                      message: controlPlaneRef.name is immutable; delete and re-create the KeystoneCatalogEntry to move it to another ControlPlane
                    # The declared values are compared, so adding or removing the field is a change as well. `namespace` is a
                    # reserved word in CEL, hence the underscores.
                    - rule: >-
                        has(self.__namespace__) == has(oldSelf.__namespace__) &&
                        (!has(self.__namespace__) || self.__namespace__ == oldSelf.__namespace__)
                      message: controlPlaneRef.namespace is immutable; delete and re-create the KeystoneCatalogEntry to move it to another ControlPlane
                serviceType:
                  description: >-
                    The type of the service, such as dns. The catalog must not have another service of this type.
                    Immutable.
                  type: string
                  minLength: 1
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  x-kubernetes-validations:
                    - rule: self != 'identity'
                      message: the identity catalog entry is ControlPlane-owned and cannot be registered through a KeystoneCatalogEntry
                    - rule: self == oldSelf
                      message: serviceType is immutable; delete and re-create the KeystoneCatalogEntry to register a different service type
                serviceName:
                  description: The name of the service in the catalog. Defaults to metadata.name. Immutable.
                  type: string
                  minLength: 1
                  maxLength: 255
                  pattern: ^[^,]+$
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
            status:
              description: The observed state. Only the operator writes it.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: >-
                    CatalogReady reports the state of the service and its endpoints. Ready is True when CatalogReady is
                    True.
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
                serviceID:
                  description: The service's ID in Keystone, once it exists.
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
                serviceName:
                  description: The service's name in the catalog, once the service and its endpoints are registered.
                  type: string
                  maxLength: 255
          x-kubernetes-validations:
            # Children carry the name as a label value, which is limited to 63 bytes. The rule applies only on creation: names never change,
            # and an object older than the rule must still be able to lose its finalizer. CEL counts code points, which equal bytes here
            # because metadata.name is ASCII.
            - rule: oldSelf.hasValue() || self.metadata.name.size() <= 63
              optionalOldSelf: true
              message: metadata.name must be at most 63 bytes
            # The effective name is compared, so writing out the default is admitted and everything else is a rename.
            - rule: >-
                (has(self.spec.serviceName) ? self.spec.serviceName : self.metadata.name) ==
                (has(oldSelf.spec.serviceName) ? oldSelf.spec.serviceName : oldSelf.metadata.name)
              message: serviceName is immutable; delete and re-create the KeystoneCatalogEntry to rename its catalog entry
              fieldPath: .spec.serviceName
