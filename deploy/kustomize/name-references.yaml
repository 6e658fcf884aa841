nameReference:
  - kind: KeystoneUser
    group: c5c3.io
    fieldSpecs:
      - {group: c5c3.io, kind: KeystoneRoleAssignment, path: spec/userRef/name}
      - {group: c5c3.io, kind: KeystoneApplicationCredential, path: spec/userRef/name}
  - kind: KeystoneProject
    group: c5c3.io
    fieldSpecs:
      - {group: c5c3.io, kind: KeystoneRoleAssignment, path: spec/projectRef/name}
      - {group: c5c3.io, kind: KeystoneApplicationCredential, path: spec/projectRef/name}
      - {group: c5c3.io, kind: KeystoneUser, path: spec/secret/projectRef/name}
  - kind: KeystoneService
    group: c5c3.io
    fieldSpecs:
      - {group: c5c3.io, kind: CredentialRotation, path: spec/keystoneService}
