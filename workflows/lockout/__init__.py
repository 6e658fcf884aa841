"""The workflow behind `c5c3-orders revoke`."""
