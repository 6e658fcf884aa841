"""The workflows of a KeystoneRoleAssignment."""
