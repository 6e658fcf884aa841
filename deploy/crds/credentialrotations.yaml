# A request for one rotation of a credential that a ControlPlane or a KeystoneService has.
# Every rule is here, in CEL, because there is no webhook. The descriptions are the reference documentation of the kind.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: credentialrotations.c5c3.io
spec:
  group: c5c3.io
  scope: Namespaced
  names:
    kind: CredentialRotation
    listKind: CredentialRotationList
    plural: credentialrotations
    singular: credentialrotation
    categories: [c5c3]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Target, type: string, jsonPath: .spec.target}
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Reason, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].reason"}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[?(@.status=='False')].message"}
      schema:
        openAPIV3Schema:
          description: >-
            Requests a one-time rotation of a KeystoneService's credential, or of the admin application credential of
            the ControlPlane in this namespace. The request becomes Ready once the new credential is in use, and you do
            not need to delete it afterward. Recreating it triggers another rotation, so remove it from Git before
            deleting it.
          type: object
          required: [spec]
          properties:
            apiVersion:
              description: The API version of this object, c5c3.io/v1alpha1.
              type: string
            kind:
              description: The kind of this object, CredentialRotation.
              type: string
            metadata:
              type: object
            spec:
              description: The credential to rotate.
              type: object
              required: [target]
              properties:
                target:
                  description: >-
                    The type of credential to rotate. Use serviceAccountPassword for the credential of a
                    KeystoneService, whether it is a password or an application credential. adminApplicationCredential
                    requires the CobaltCore operator.
                  type: string
                  enum: [adminApplicationCredential, serviceAccountPassword]
                keystoneService:
                  description: >-
                    The name of the KeystoneService in this namespace. Required for the target serviceAccountPassword.
                  type: string
                  minLength: 1
                  maxLength: 253
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                bootstrap:
                  description: >-
                    If true, nothing is rotated, and the request becomes Ready when the credential exists. Overrides
                    reMint.
                  type: boolean
                reMint:
                  description: If true, the credential is rotated once, and again each time the spec changes.
                  type: boolean
                intervalDays:
                  description: Has no effect.
                  type: integer
                  format: int32
                  minimum: 1
                preRotationDays:
                  description: Has no effect.
                  type: integer
                  format: int32
                  minimum: 0
                gracePeriodDays:
                  description: Has no effect.
                  type: integer
                  format: int32
                  minimum: 0
              x-kubernetes-validations:
                - rule: self.target != 'serviceAccountPassword' || has(self.keystoneService)
                  message: keystoneService is required when target is serviceAccountPassword
                - rule: self.target == 'serviceAccountPassword' || !has(self.keystoneService)
                  message: keystoneService may only be set when target is serviceAccountPassword
            status:
              description: The observed state. Only the operator writes it.
              type: object
              # Flux and other users of kstatus take an object without a status for healthy.
              default: {observedGeneration: -1}
              properties:
                conditions:
                  description: Ready is the only condition. It is True when the rotation is finished.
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
                lastTriggeredGeneration:
                  description: The last metadata.generation for which a rotation was carried out.
                  type: integer
                  format: int64
                replaces:
                  description: During a rotation, the generation or UID of the credential that is being replaced.
                  type: string
                  maxLength: 64
                targetState:
                  description: >-
                    Internal state that prevents the operator from requesting the same application credential rotation
                    twice.
                  type: string
                  maxLength: 64
