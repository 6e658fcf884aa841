"""KeystoneUser's first condition and its reasons. `activities.delivery.backup` has those of the delivery."""

from activities.keystone import child, membership

USER_READY = "UserReady"

PROVISIONED = "UserProvisioned"
COLLISION = "ServiceAccountCollision"
STORE_NOT_READY = "SecretStoreNotReady"
PROBING = child.PROBING
WAITING = "WaitingForServiceAccounts"
FAILED = "ServiceAccountsFailed"
ROTATION_REFUSED = membership.ROTATION_REFUSED
ERROR = "ServiceAccountError"
