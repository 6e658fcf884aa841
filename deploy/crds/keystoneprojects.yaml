# An order for one Keystone project. Every rule is here, in CEL: there is no webhook, because a target cluster runs none.
# The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: keystoneprojects.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: KeystoneProject
    listKind: KeystoneProjectList
    plural: keystoneprojects
    singular: keystoneproject
    categories: [c5c3]
    shortNames: [ksproj]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: ControlPlane, type: string, jsonPath: .spec.controlPlaneRef.name}
        - {name: Project, type: string, jsonPath: .status.projectName}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: ID, type: string, priority: 1, jsonPath: .status.projectID}
        # The first False condition names the cause. Ready's own reason would only be NotAllReady.
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: >-
            Requests a new Keystone project in the ControlPlane's admin domain, or uses an existing project. The
            ControlPlane must list this namespace in spec.namespaceAssignments. No Secret is created. To access the
            project, grant a KeystoneUser a role on it with a KeystoneRoleAssignment. Deleting the order deletes the
            project, unless it is retained or spec.existing is true. The deletion is blocked while a
            KeystoneRoleAssignment or KeystoneApplicationCredential in this namespace references the order.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, KeystoneProject.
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
                      message: controlPlaneRef.name is immutable; delete and re-create the KeystoneProject to move it to another ControlPlane
                    # The declared values are compared, so adding or removing the field is a change as well. `namespace` is a
                    # reserved word in CEL, hence the underscores.
                    - rule: >-
                        has(self.__namespace__) == has(oldSelf.__namespace__) &&
                        (!has(self.__namespace__) || self.__namespace__ == oldSelf.__namespace__)
                      message: controlPlaneRef.namespace is immutable; delete and re-create the KeystoneProject to move it to another ControlPlane
                projectName:
                  description: >-
                    The project's name in Keystone. Defaults to metadata.name. Immutable. Use at most 64 characters: a
                    longer name passes validation, but the project cannot be created.
                  type: string
                  minLength: 1
                  maxLength: 255
                  pattern: ^[^,]+$
                description:
                  description: >-
                    The project's description in Keystone. If unset, the project keeps its current description. Not
                    allowed if existing is true. Keystone cannot store emoji when it uses MySQL or MariaDB.
                  type: string
                  minLength: 1
                  maxLength: 255
                # No default: it would turn into Delete when an older definition or a manifest has dropped the field.
                deletionPolicy:
                  description: >-
                    What happens to the project when the order is deleted. Retain keeps it in Keystone, and Delete
                    deletes it. If unset, the project is deleted, unless the policy was previously Retain, or a service
                    in the ControlPlane's quotaEndpoints reports that it is in use. To undo Retain, set Delete
                    explicitly. The project is always kept if existing is true, or if the namespace assignment has
                    retainProjects.
                  type: string
                  enum: [Retain, Delete]
                existing:
                  description: >-
                    If true, the order uses a project that already exists in Keystone, and never creates, changes or
                    deletes it there. The ControlPlane must list the project in allowedProjects for this namespace.
                  type: boolean
                domainName:
                  description: >-
                    The domain of the existing project. Defaults to the ControlPlane's admin domain. Allowed only if
                    existing is true.
                  type: string
                  minLength: 1
                  maxLength: 64
                  pattern: ^\S(.*\S)?$
              x-kubernetes-validations:
                - rule: "!has(self.domainName) || (has(self.existing) && self.existing)"
                  message: >-
                    domainName needs existing: true; new projects are always created in the ControlPlane's admin domain
                  fieldPath: .domainName
                - rule: "!has(self.description) || !has(self.existing) || !self.existing"
                  message: "description is not allowed with existing: true, because an existing project is never changed"
                  fieldPath: .description
            status:
              description: The observed state. Only the operator writes it.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: >-
                    ProjectReady reports the state of the project. QuotasReady exists only if the ControlPlane sets
                    quotas for it. Ready is True when these conditions are True.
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
                projectID:
                  description: The project's ID in Keystone, once it exists.
                  type: string
                  maxLength: 1024
                projectName:
                  description: The project's name in Keystone, once it exists.
                  type: string
                  maxLength: 255
                domainName:
                  description: The project's domain, once the project exists. Clients need it as OS_PROJECT_DOMAIN_NAME.
                  type: string
                  maxLength: 255
                quotas:
                  description: >-
                    The quotas that the operator has set, by service and key. A later manual change in OpenStack is not
                    shown here.
                  type: object
                  additionalProperties:
                    type: object
                    additionalProperties:
                      type: integer
          x-kubernetes-validations:
            # Children carry the name as a label value, which is limited to 63 bytes. The rule applies only on creation: names never change,
            # and an object older than the rule must still be able to lose its finalizer. CEL counts code points, which equal bytes here
            # because metadata.name is ASCII.
            - rule: oldSelf.hasValue() || self.metadata.name.size() <= 63
              optionalOldSelf: true
              message: metadata.name must be at most 63 bytes
            # The effective name is compared, so writing out the default is admitted and everything else is a rename.
            - rule: >-
                (has(self.spec.projectName) ? self.spec.projectName : self.metadata.name) ==
                (has(oldSelf.spec.projectName) ? oldSelf.spec.projectName : oldSelf.metadata.name)
              message: projectName is immutable; delete and re-create the KeystoneProject to rename its project
              fieldPath: .spec.projectName
