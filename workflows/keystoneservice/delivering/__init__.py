"""Delivers an account's login through OpenBao."""
