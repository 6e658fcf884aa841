"""Everything about a KeystoneRoleAssignment except its workflows."""
