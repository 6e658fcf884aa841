"""The client of OpenBao."""
