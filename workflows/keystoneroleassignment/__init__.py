"""KeystoneRoleAssignment: one role of an ordered user on an ordered project."""
