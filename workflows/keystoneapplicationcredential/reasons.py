"""KeystoneApplicationCredential's first condition and its reasons.

`workflows.keystone.membership` has those of the references, and `workflows.delivery.backup` those of the delivery.
"""

from __future__ import annotations

from workflows.keystone import membership

CREDENTIAL_READY = "CredentialReady"

MINTED = "CredentialMinted"
NO_ROLE = membership.NO_ROLE
ROLE_NOT_ALLOWED = "RoleNotAllowed"
COLLISION = "CredentialCollision"
WAITING_FOR_CA = "WaitingForCABundle"
WAITING = "WaitingForCredential"
FAILED = "CredentialFailed"
ERROR = "CredentialError"
