"""KeystoneProject's conditions and their reasons (the CRD reference lists them)."""

from activities.keystone.children import lifecycle

PROJECT_READY = "ProjectReady"
QUOTAS_READY = "QuotasReady"

PROVISIONED = "ProjectProvisioned"
COLLISION = "ProjectCollision"
NOT_ALLOWED = "ProjectNotAllowed"
PROBING = lifecycle.PROBING
WAITING = "WaitingForProject"
FAILED = "ProjectFailed"
ERROR = "ProjectError"

QUOTAS_SET = "QuotasSet"
CLASS_NOT_FOUND = "QuotaClassNotFound"
ENDPOINT_MISSING = "QuotaEndpointMissing"
QUOTAS_REFUSED = "QuotasRefused"
QUOTAS_IGNORED = "QuotasIgnored"
QUOTAS_ERROR = "QuotasError"
