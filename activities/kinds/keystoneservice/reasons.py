"""KeystoneService's conditions and reasons."""

from activities.keystone.children import lifecycle

CATALOG_READY = "CatalogReady"
ACCOUNT_READY = "AccountReady"

# Reasons for both conditions
NAMESPACE_NOT_ALLOWED = "NamespaceNotAllowed"
PROBING = lifecycle.PROBING

# Reasons for CatalogReady
CATALOG_NOT_DECLARED = "CatalogNotDeclared"
CATALOG_REGISTERED = "CatalogRegistered"
SERVICE_COLLISION = "ServiceCollision"
WAITING_FOR_CATALOG = "WaitingForCatalog"
LIMITS_NOT_SERVED = "RegisteredLimitsNotServed"
CATALOG_FAILED = "CatalogFailed"
CATALOG_ERROR = "CatalogError"

# Reasons for AccountReady
ACCOUNT_NOT_DECLARED = "AccountNotDeclared"
ACCOUNT_PROVISIONED = "AccountProvisioned"
ACCOUNT_COLLISION = "ServiceAccountCollision"
STORE_NOT_READY = "SecretStoreNotReady"
WAITING_FOR_ACCOUNT = "WaitingForServiceAccounts"
ACCOUNT_FAILED = "ServiceAccountsFailed"
ACCOUNT_ERROR = "ServiceAccountError"
