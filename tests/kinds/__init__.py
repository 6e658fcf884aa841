"""Declarations of kinds, and a kind that exists only here."""
