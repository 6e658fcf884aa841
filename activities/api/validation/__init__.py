"""Validates what a target cluster returns, because its administrator controls the CRDs there."""
