"""The workflows of a KeystoneProject."""
