"""The Keystone client that the commands share: finds a login, logs in, and reads lists."""
