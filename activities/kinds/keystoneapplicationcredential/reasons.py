"""KeystoneApplicationCredential's first condition and its reasons.

`activities.keystone.membership` has those of the references, and `activities.delivery.backup` those of the delivery.
"""

from activities.keystone import membership

CREDENTIAL_READY = "CredentialReady"

MINTED = "CredentialMinted"
NO_ROLE = membership.NO_ROLE
ROLE_NOT_ALLOWED = "RoleNotAllowed"
COLLISION = "CredentialCollision"
WAITING_FOR_CA = "WaitingForCABundle"
WAITING = "WaitingForCredential"
FAILED = "CredentialFailed"
ERROR = "CredentialError"
