"""KeystoneRoleAssignment: one role of an ordered user, or of an existing group, on an ordered project."""
