"""KeystoneCatalogEntry's condition and its reasons."""

from activities.keystone.children import lifecycle

CATALOG_READY = "CatalogReady"

REGISTERED = "CatalogRegistered"
NOT_ALLOWED = "CatalogNotAllowed"
COLLISION = "ServiceCollision"
PROBING = lifecycle.PROBING
WAITING = "WaitingForCatalog"
FAILED = "CatalogFailed"
ERROR = "CatalogError"
