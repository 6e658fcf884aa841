"""KeystoneUser's first condition and its reasons. `workflows.reconcile.backup` has those of the delivery."""

from __future__ import annotations

USER_READY = "UserReady"

PROVISIONED = "UserProvisioned"
COLLISION = "ServiceAccountCollision"
STORE_NOT_READY = "SecretStoreNotReady"
PROBING = "ProbingForCollision"
WAITING = "WaitingForServiceAccounts"
FAILED = "ServiceAccountsFailed"
ERROR = "ServiceAccountError"
