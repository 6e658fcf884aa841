"""`c5c3-orders revoke`: writes the request of a lockout, and waits for the worker's report."""
