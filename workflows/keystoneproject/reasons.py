"""KeystoneProject's condition and its reasons (the CRD reference lists them)."""

from __future__ import annotations

from workflows.keystone import child

PROJECT_READY = "ProjectReady"

PROVISIONED = "ProjectProvisioned"
COLLISION = "ProjectCollision"
NOT_ALLOWED = "ProjectNotAllowed"
PROBING = child.PROBING
WAITING = "WaitingForProject"
FAILED = "ProjectFailed"
ERROR = "ProjectError"
