"""CredentialRotation. `kind.py` has the declaration."""
