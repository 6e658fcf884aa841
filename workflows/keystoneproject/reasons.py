"""KeystoneProject's condition and its reasons (the CRD reference lists them)."""

from __future__ import annotations

PROJECT_READY = "ProjectReady"

PROVISIONED = "ProjectProvisioned"
COLLISION = "ProjectCollision"
PROBING = "ProbingForCollision"
WAITING = "WaitingForProject"
FAILED = "ProjectFailed"
ERROR = "ProjectError"
