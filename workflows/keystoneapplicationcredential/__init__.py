"""KeystoneApplicationCredential: a login that is rotated with an overlap."""
