"""Finds the pods that still use a replaced credential, and evicts them."""
