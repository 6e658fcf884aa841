"""The workflows of a KeystoneService."""
