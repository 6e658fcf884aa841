"""KeystoneCatalogEntry's condition and its reasons."""

from activities.keystone import child

CATALOG_READY = "CatalogReady"

REGISTERED = "CatalogRegistered"
NOT_ALLOWED = "CatalogNotAllowed"
COLLISION = "ServiceCollision"
PROBING = child.PROBING
WAITING = "WaitingForCatalog"
FAILED = "CatalogFailed"
ERROR = "CatalogError"
