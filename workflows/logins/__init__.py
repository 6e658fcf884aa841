"""Keystone's passwords and application credentials, and the documents that log in with them."""
