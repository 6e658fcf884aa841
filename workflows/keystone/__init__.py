"""Children that K-ORC turns into Keystone resources: creation behind a probe, and proven removal."""
