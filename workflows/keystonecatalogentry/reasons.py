"""KeystoneCatalogEntry's condition and its reasons."""

from __future__ import annotations

CATALOG_READY = "CatalogReady"

REGISTERED = "CatalogRegistered"
NOT_ALLOWED = "CatalogNotAllowed"
COLLISION = "ServiceCollision"
PROBING = "ProbingForCollision"
WAITING = "WaitingForCatalog"
FAILED = "CatalogFailed"
ERROR = "CatalogError"
