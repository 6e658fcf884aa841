"""Runs the steps and the removal that a kind declares."""
