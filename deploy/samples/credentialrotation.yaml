# Replaces the password of the KeystoneService reports (keystoneservice.yaml) once. Delete it when it is Ready.
apiVersion: c5c3.io/v1alpha1
kind: CredentialRotation
metadata:
  name: reports
  namespace: team-b
spec:
  target: serviceAccountPassword
  keystoneService: reports
  reMint: true
