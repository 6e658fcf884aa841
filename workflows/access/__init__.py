"""Decides what a lockout (`c5c3-orders revoke`) does to an order's children in Keystone."""
