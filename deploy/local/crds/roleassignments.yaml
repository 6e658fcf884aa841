# K-ORC's RoleAssignment, which the K-ORC of the local stack (2.6.0) does not serve yet; a stand-in over the real Keystone fulfils it.
# Shape and rules as in K-ORC's commit c22784ca, which words the refusal of a changed resource differently.
# Where a K-ORC with this kind runs, use its own CRD.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: roleassignments.openstack.k-orc.cloud
spec:
  group: openstack.k-orc.cloud
  scope: Namespaced
  names:
    categories: [openstack]
    kind: RoleAssignment
    listKind: RoleAssignmentList
    plural: roleassignments
    singular: roleassignment
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Available, type: string, jsonPath: ".status.conditions[?(@.type=='Available')].status"}
        - {name: Message, type: string, jsonPath: ".status.conditions[?(@.type=='Progressing')].message"}
      schema:
        openAPIV3Schema:
          description: One role of one user or group on one project or domain.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: Version of this API, openstack.k-orc.cloud/v1alpha1.
              type: string
            kind:
              description: Kind of this object, RoleAssignment.
              type: string
            metadata:
              type: object
            spec:
              description: What is wanted.
              type: object
              required: [cloudCredentialsRef]
              properties:
                cloudCredentialsRef:
                  description: Secret in the same namespace with the credentials.
                  type: object
                  required: [secretName, cloudName]
                  properties:
                    secretName:
                      description: The Secret's metadata.name; keys clouds.yaml and, optionally, cacert.
                      type: string
                      minLength: 1
                      maxLength: 253
                    cloudName:
                      description: Entry in clouds.yaml.
                      type: string
                      minLength: 1
                      maxLength: 256
                managementPolicy:
                  description: Whether the assignment is made and deleted (managed) or only looked up (unmanaged).
                  type: string
                  enum: [managed, unmanaged]
                  default: managed
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: managementPolicy is immutable
                managedOptions:
                  description: Options of a managed object.
                  type: object
                  properties:
                    onDelete:
                      description: Whether deleting the object deletes the assignment or leaves it.
                      type: string
                      enum: [delete, detach]
                      default: delete
                resyncPeriod:
                  description: How often the assignment is compared with Keystone again.
                  type: string
                import:
                  description: What an unmanaged object looks for.
                  type: object
                  minProperties: 1
                  properties:
                    filter:
                      description: Properties that the resource has.
                      type: object
                      minProperties: 1
                      properties:
                        roleRef:
                          description: The Role object's metadata.name, in the same namespace.
                          type: string
                          minLength: 1
                          maxLength: 253
                        userRef:
                          description: The User object's metadata.name, in the same namespace.
                          type: string
                          minLength: 1
                          maxLength: 253
                        groupRef:
                          description: The Group object's metadata.name, in the same namespace.
                          type: string
                          minLength: 1
                          maxLength: 253
                        projectRef:
                          description: The Project object's metadata.name, in the same namespace.
                          type: string
                          minLength: 1
                          maxLength: 253
                        domainRef:
                          description: The Domain object's metadata.name, in the same namespace.
                          type: string
                          minLength: 1
                          maxLength: 253
                resource:
                  description: The assignment of a managed object.
                  type: object
                  required: [roleRef]
                  properties:
                    roleRef:
                      description: The Role object's metadata.name, in the same namespace.
                      type: string
                      minLength: 1
                      maxLength: 253
                    userRef:
                      description: The User object's metadata.name, in the same namespace.
                      type: string
                      minLength: 1
                      maxLength: 253
                    groupRef:
                      description: The Group object's metadata.name, in the same namespace.
                      type: string
                      minLength: 1
                      maxLength: 253
                    projectRef:
                      description: The Project object's metadata.name, in the same namespace.
                      type: string
                      minLength: 1
                      maxLength: 253
                    domainRef:
                      description: The Domain object's metadata.name, in the same namespace.
                      type: string
                      minLength: 1
                      maxLength: 253
                  x-kubernetes-validations:
                    - rule: has(self.userRef) != has(self.groupRef)
                      message: exactly one of userRef or groupRef is required
                    - rule: has(self.projectRef) != has(self.domainRef)
                      message: exactly one of projectRef or domainRef is required
                    - rule: self == oldSelf
                      message: resource is immutable
              x-kubernetes-validations:
                - rule: self.managementPolicy != 'managed' || has(self.resource)
                  message: resource must be specified when policy is managed
                - rule: self.managementPolicy != 'managed' || !has(self.__import__)
                  message: import may not be specified when policy is managed
                - rule: self.managementPolicy != 'unmanaged' || !has(self.resource)
                  message: resource may not be specified when policy is unmanaged
                - rule: self.managementPolicy != 'unmanaged' || has(self.__import__)
                  message: import must be specified when policy is unmanaged
                - rule: "!has(self.managedOptions) || self.managementPolicy == 'managed'"
                  message: managedOptions may only be provided when policy is managed
            status:
              description: What the controller reports. It has no id, because Keystone gives an assignment none.
              type: object
              properties:
                conditions:
                  description: >-
                    What the controller found out, one entry per type. Available and Progressing, always both.
                  type: array
                  maxItems: 32
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    description: One finding about the assignment.
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        description: What the finding is about.
                        type: string
                        maxLength: 316
                        pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      status:
                        description: Whether it holds. Unknown means that it could not be found out.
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
                        description: >-
                          The metadata.generation that was judged. Lower than the object's own means
                          that the finding is out of date.
                        type: integer
                        format: int64
                        minimum: 0
                      lastTransitionTime:
                        description: When status last changed.
                        type: string
                        format: date-time
                lastSyncTime:
                  description: When the assignment was last compared with Keystone.
                  type: string
                  format: date-time
                resource:
                  description: The assignment as Keystone has it.
                  type: object
                  properties:
                    roleID:
                      description: Keystone's id of the role.
                      type: string
                      maxLength: 1024
                    userID:
                      description: Keystone's id of the user.
                      type: string
                      maxLength: 1024
                    groupID:
                      description: Keystone's id of the group.
                      type: string
                      maxLength: 1024
                    projectID:
                      description: Keystone's id of the project.
                      type: string
                      maxLength: 1024
                    domainID:
                      description: Keystone's id of the domain.
                      type: string
                      maxLength: 1024
