"""Everything about a KeystoneService except its workflows."""
