"""CredentialRotation's only condition and its reasons."""

READY = "Ready"

TRIGGERED = "RotationTriggered"
NOT_NEEDED = "NoRotationNeeded"
BOOTSTRAPPED = "BootstrapComplete"
WAITING = "WaitingForRotation"
WAITING_FOR_BOOTSTRAP = "WaitingForBootstrap"
PAUSED = "Paused"
UNSUPPORTED = "UnsupportedTarget"
ERROR = "RotationError"

PLANE_LIST_ERROR = "ControlPlaneListError"
NO_PLANE = "NoControlPlane"
AMBIGUOUS_PLANE = "AmbiguousControlPlane"
WAITING_FOR_CREDENTIAL = "WaitingForApplicationCredential"

MISSING_SERVICE = "MissingKeystoneService"
SERVICE_NOT_FOUND = "KeystoneServiceNotFound"
NO_ACCOUNT = "NoAccountDeclared"
FOREIGN_ACCOUNT = "ForeignServiceAccount"
WAITING_FOR_ACCOUNT = "WaitingForServiceAccount"
