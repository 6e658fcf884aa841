"""Rolls out releases of the worker while orders run."""
