"""Deletes K-ORC children so that the order's own resources go, and no others."""
