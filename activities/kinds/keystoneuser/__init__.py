"""Everything about a KeystoneUser except its workflows."""
