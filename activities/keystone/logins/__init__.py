"""Decides on passwords and application credentials."""
