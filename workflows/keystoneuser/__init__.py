"""KeystoneUser: a user, and the delivery and rotation of its password."""
