"""Frozen models of the orders and of the other resources that they depend on."""
