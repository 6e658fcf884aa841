"""Everything about a KeystoneApplicationCredential except its workflows."""
