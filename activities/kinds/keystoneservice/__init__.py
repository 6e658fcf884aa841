"""The steps of a KeystoneService."""
