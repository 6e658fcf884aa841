"""Validates orders, because the administrator of a target cluster can change the CRDs and write any object."""
