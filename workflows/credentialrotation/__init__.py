"""The workflow of a CredentialRotation."""
