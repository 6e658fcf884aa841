"""A ServiceAccount token for the OpenBao setup."""

# The server checks only the format.
JWT = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJyZXZpZXdlciJ9.c2ln"
