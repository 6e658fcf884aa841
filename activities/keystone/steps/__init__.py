"""The reads and writes that the Keystone kinds share."""
