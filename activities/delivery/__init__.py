"""Reads and writes the values of Secrets, which decisions never receive."""
