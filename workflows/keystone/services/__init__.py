"""A service in Keystone's catalog and its endpoints, for the kinds that register one."""
