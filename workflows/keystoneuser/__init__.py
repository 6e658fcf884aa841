"""The workflows of a KeystoneUser."""
