"""Runs the steps of any kind: admission, children, claims, the write guard, teardown and status."""
