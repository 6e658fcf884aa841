"""The delivery of credentials in Secrets, and their backup. Only `steps` does I/O."""
