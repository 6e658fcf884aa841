"""Formats and prints results, warnings and errors."""
