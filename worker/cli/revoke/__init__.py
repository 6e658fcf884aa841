"""`c5c3-orders revoke`: writes the request of `revoke`, and waits for the worker's report."""
