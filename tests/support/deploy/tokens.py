"""A ServiceAccount token for the OpenBao setup."""

from __future__ import annotations

# The server checks only the format.
JWT = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJyZXZpZXdlciJ9.c2ln"
