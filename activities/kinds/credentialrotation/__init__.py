"""Everything about a CredentialRotation except its workflows."""
