"""Signals orders and revoke requests: the work queue, and the calls to Temporal."""
