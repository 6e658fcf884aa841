"""Drives workflows on a Temporal server that skips time."""
