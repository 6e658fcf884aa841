"""KeystoneUser's first condition and its reasons. `activities.delivery.backup` has those of the delivery."""

from activities.keystone import membership
from activities.keystone.children import lifecycle

USER_READY = "UserReady"

PROVISIONED = "UserProvisioned"
COLLISION = "ServiceAccountCollision"
STORE_NOT_READY = "SecretStoreNotReady"
PROBING = lifecycle.PROBING
WAITING = "WaitingForServiceAccounts"
FAILED = "ServiceAccountsFailed"
ROTATION_REFUSED = membership.ROTATION_REFUSED
ERROR = "ServiceAccountError"
