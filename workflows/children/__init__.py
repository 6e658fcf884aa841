"""Manifests, state and removal of an order's children, for any controller."""
