"""Everything about a KeystoneProject except its workflows."""
