"""A served ControlPlane's conditions and their reasons. `activities.keystone.korc` has those of a failed probe."""

from activities.api.planes import controlplane, probed_login

ADMIN_CREDENTIAL_READY = controlplane.ADMIN_CREDENTIAL_READY
"""The condition, and its reason while it is True."""

DUPLICATE = "DuplicateControlPlane"
REFERENCE_RUNNING = "ReferenceOperatorRunning"
WAITING_FOR_LOGIN = "WaitingForCloudsYaml"
LOGIN_ERROR = "CloudsYamlError"
WAITING_FOR_KORC = probed_login.WAITING_FOR_KORC
DOMAIN_MISMATCH = "DomainMismatch"
KEYSTONE_MISMATCH = "KeystoneMismatch"

DB_CREDENTIALS_READY = controlplane.DB_CREDENTIALS_READY
"""The condition of a plane without a Keystone."""

ONBOARDED = "DatabaseOnboarded"
NO_DATABASE = "NoDatabaseCredentials"
DATABASE_NOT_FOUND = "MariaDBNotFound"
WAITING_FOR_STORE = "WaitingForSecretStore"
WAITING_FOR_CERTIFICATE = "WaitingForClientCertificate"
WAITING_FOR_ONBOARDING = "WaitingForOnboarding"
DATABASE_ERROR = "DatabaseCheckError"
