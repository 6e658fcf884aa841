"""Writes delivered Secrets, and reads the secret stores."""
