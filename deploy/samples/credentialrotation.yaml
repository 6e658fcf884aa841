# Rotates the password of the KeystoneService "reports" (keystoneservice.yaml) once. Recreating this object triggers
# another rotation.
apiVersion: c5c3.io/v1alpha1
kind: CredentialRotation
metadata:
  name: reports
  namespace: team-b
spec:
  target: serviceAccountPassword
  keystoneService: reports
  reMint: true
