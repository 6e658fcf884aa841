"""How a service and its endpoints are registered in Keystone's catalog."""
