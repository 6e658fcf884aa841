"""The workflow and decisions of a lockout (`c5c3-orders revoke`). `workflows.api.lockout` models its Lease."""
