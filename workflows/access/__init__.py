"""Decides on what a lockout does to an order's children in Keystone."""
