"""KeystoneService: a catalog entry, a service account, and the delivery of its password."""
