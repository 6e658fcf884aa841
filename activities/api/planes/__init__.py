"""A ControlPlane: its spec, its namespace assignments, and its access to Keystone and OpenBao."""
