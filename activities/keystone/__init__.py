"""What the Keystone kinds share. Only `steps` does I/O."""
