"""The condition `VhostReady` and its reasons. Most reasons of `DeliveryReady` are in `activities.delivery.backup`."""

VHOST_READY = "VhostReady"

NOT_DECLARED = "MessagingNotDeclared"
NOT_MANAGED = "MessagingNotManaged"
NOT_SUPPORTED = "MessagingNotSupported"
WAITING_FOR_ADMIN = "WaitingForMessagingCredentials"
WAITING_FOR_BROKER = "WaitingForMessaging"

PROVISIONED = "VhostProvisioned"
STORE_NOT_READY = "SecretStoreNotReady"
NO_OPERATOR = "TopologyOperatorNotInstalled"
COLLISION = "VhostCollision"
WAITING_FOR_VHOST = "WaitingForVhost"
WAITING_FOR_USER = "WaitingForUser"
LOGIN_REFUSED = "LoginRefused"
FAILED = "VhostFailed"
ERROR = "VhostError"

WAITING_FOR_PASSWORD = "WaitingForPassword"  # noqa: S105
NOT_PUBLISHED = "MessagingNotPublished"
CERTIFICATE_MISMATCH = "MessagingCertificateMismatch"
