"""Requests that an API server denies while it restarts."""

REFUSES = 60
"""Seconds for which a restarted server may refuse all requests, until it has loaded RBAC."""
