"""The steps of a KeystoneService, and their reads and writes."""
