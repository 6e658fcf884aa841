"""The workflows of a KeystoneApplicationCredential."""
