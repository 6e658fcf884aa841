# An order for one role of an ordered user, or of an existing group or person, on an ordered project.
# Every rule is here, in CEL, because a target cluster runs no webhook. The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: keystoneroleassignments.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: KeystoneRoleAssignment
    listKind: KeystoneRoleAssignmentList
    plural: keystoneroleassignments
    singular: keystoneroleassignment
    categories: [c5c3]
    shortNames: [ksrole]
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
        - {name: Role, type: string, jsonPath: .spec.role}
        - {name: Group, type: string, jsonPath: .spec.group.name}
        - {name: Person, type: string, jsonPath: .spec.user.name}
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
            Grants a Keystone role on a KeystoneProject in the same namespace, to a KeystoneUser, or to an existing
            group or person. This namespace's entry in the ControlPlane's spec.namespaceAssignments must list the role
            in allowedRoles, the group in allowedGroups, and the person's domain in allowedUserDomains. This order
            blocks the deletion of its KeystoneUser and KeystoneProject. Deleting the order revokes the role, once no
            KeystoneApplicationCredential references the same user and project.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, KeystoneRoleAssignment.
              type: string
            metadata:
              type: object
            spec:
              description: The desired state of the order.
              type: object
              required: [controlPlaneRef, projectRef, role]
              x-kubernetes-validations:
                - rule: "[has(self.userRef), has(self.group), has(self.user)].exists_one(isSet, isSet)"
                  message: exactly one of userRef, group and user is required
                # The rules of a field do not apply when the field is added or removed.
                - rule: has(self.group) == has(oldSelf.group) && has(self.user) == has(oldSelf.user)
                  message: userRef, group and user are immutable; delete and re-create the KeystoneRoleAssignment to bind another user or group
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
                      message: controlPlaneRef.name is immutable; delete and re-create the KeystoneRoleAssignment to move it to another ControlPlane
                    # The declared values are compared, so adding or removing the field is a change as well. `namespace` is a
                    # reserved word in CEL, hence the underscores.
                    - rule: >-
                        has(self.__namespace__) == has(oldSelf.__namespace__) &&
                        (!has(self.__namespace__) || self.__namespace__ == oldSelf.__namespace__)
                      message: controlPlaneRef.namespace is immutable; delete and re-create the KeystoneRoleAssignment to move it to another ControlPlane
                userRef:
                  description: >-
                    The KeystoneUser in this namespace that gets the role. Set one of userRef, group and user. Immutable.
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
                      message: userRef is immutable; delete and re-create the KeystoneRoleAssignment to bind another user
                group:
                  description: >-
                    An existing Keystone group whose members get the role. It must exactly match an entry in the
                    ControlPlane's allowedGroups for this namespace. Set one of userRef, group and user. Immutable.
                  type: object
                  required: [name]
                  properties:
                    name:
                      description: The group's name.
                      type: string
                      minLength: 1
                      maxLength: 64
                      pattern: ^\S(.*\S)?$
                    domainName:
                      description: The name of the group's domain. Defaults to the domain of the ControlPlane's admin project.
                      type: string
                      minLength: 1
                      maxLength: 64
                      pattern: ^\S(.*\S)?$
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: group is immutable; delete and re-create the KeystoneRoleAssignment to bind another group
                user:
                  description: >-
                    A person's existing account, in Keystone's database or in LDAP, that gets the role. The operator
                    never changes the account. Set one of userRef, group and user. Immutable.
                  type: object
                  required: [name, domainName]
                  properties:
                    name:
                      description: The user's name.
                      type: string
                      minLength: 1
                      maxLength: 255
                      pattern: ^\S(.*\S)?$
                    domainName:
                      description: The name of the user's domain. It must be in this namespace's allowedUserDomains.
                      type: string
                      minLength: 1
                      maxLength: 64
                      pattern: ^\S(.*\S)?$
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: user is immutable; delete and re-create the KeystoneRoleAssignment to bind another user
                projectRef:
                  description: The KeystoneProject in this namespace on which the role is granted. Immutable.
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
                      message: projectRef is immutable; delete and re-create the KeystoneRoleAssignment to bind another project
                role:
                  description: >-
                    The name of the Keystone role. It must exactly match an entry in the ControlPlane's allowedRoles for
                    this namespace. Immutable. A name longer than 64 characters passes validation, but the role cannot
                    be granted.
                  type: string
                  minLength: 1
                  maxLength: 255
                  pattern: ^[^,]+$
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: role is immutable; delete and re-create the KeystoneRoleAssignment to assign another role
            status:
              description: The observed state. Only the operator writes it.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: >-
                    AssignmentReady reports the state of the role assignment. Ready is True when AssignmentReady is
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
                roleID:
                  description: The role's ID in Keystone, once the role is assigned.
                  type: string
                  maxLength: 1024
                userID:
                  description: The user's ID in Keystone, once the role is assigned.
                  type: string
                  maxLength: 1024
                groupID:
                  description: The group's ID in Keystone, once the role is assigned.
                  type: string
                  maxLength: 1024
                projectID:
                  description: The project's ID in Keystone, once the role is assigned.
                  type: string
                  maxLength: 1024
          x-kubernetes-validations:
            # Children carry the name as a label value, which is limited to 63 bytes. The rule applies only on creation: names never change,
            # and an object older than the rule must still be able to lose its finalizer. CEL counts code points, which equal bytes here
            # because metadata.name is ASCII.
            - rule: oldSelf.hasValue() || self.metadata.name.size() <= 63
              optionalOldSelf: true
              message: metadata.name must be at most 63 bytes
