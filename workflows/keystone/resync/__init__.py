"""Asks Keystone at a resync whether an order's resources were changed by hand."""
