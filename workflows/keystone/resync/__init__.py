"""Detects drift at a resync: checks whether an order's resources were changed manually in Keystone."""
