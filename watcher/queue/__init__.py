"""Signals orders: the work queue, and the searches and probes that feed it without an event."""
