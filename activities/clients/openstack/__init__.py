"""The worker's only access to OpenStack: it logs in to Keystone, and reads and sets project quotas."""
