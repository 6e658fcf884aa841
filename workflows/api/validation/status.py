"""The shapes of the fields in an order's status. A field of another shape, or an unknown one, counts as unset.

A well-formed status still proves nothing, because a tenant can write it on a target cluster.
"""

from __future__ import annotations

from datetime import datetime
from typing import Any

from workflows.api.validation.rules import UNLIMITED, Entries, Fields, Findings, Integer, Items, Refined, Text


def _check_time(text: str, _findings: Findings) -> str:
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        return "must be a time"
    # Leave room for adding any interval and for converting the time zone.
    return "" if 1000 < time.year < 9000 else "must be a plausible time"


_TEXT = Text(1024, may_be_empty=True)
_TEXTS = Items(_TEXT, most=256)
_COUNT = Integer(least=0)
_RFC_3339 = r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?(Z|[-+][0-9]{2}:[0-5][0-9])"
TIME = Refined(Text(64, _RFC_3339, "be a time"), (_check_time,))

_CONDITION = Fields(
    {
        "type": Text(316),
        "status": _TEXT,
        "reason": _TEXT,
        "message": Text(32768, may_be_empty=True),
        "observedGeneration": Integer(),
        "lastTransitionTime": TIME,
    },
    required={"type": "", "status": ""},
)
CONDITIONS = Items(_CONDITION, most=UNLIMITED, key=lambda condition: condition["type"])

_TEXT_FIELDS = (
    "credentialID", "databaseName", "domainName", "groupID", "host", "lastHandledResyncAt", "managementURL",
    "previousCredentialID", "projectID", "projectName", "roleID", "roleName", "secretName", "serviceID", "serviceName",
    "userID", "username", "vhost",
)  # fmt: skip
_COUNT_FIELDS = (
    "credentialGeneration", "passwordGeneration", "port", "previousCredentialGeneration", "previousPasswordGeneration",
    "revokedGeneration",
)  # fmt: skip
_TIME_FIELDS = (
    "credentialExpiresAt", "credentialsRefreshedAt", "credentialsRevokedUpTo", "deliveredCredentialExpiresAt",
    "lastPasswordRotation", "lastRotation", "nextPasswordRotation", "nextRotation", "passwordExpiresAt",
    "previousCredentialDeleteAt", "previousPasswordDeleteAt",
)  # fmt: skip

STATUS = Fields(
    {
        "conditions": CONDITIONS,
        "observedGeneration": Integer(),
        "connectedUsers": _TEXTS,
        "secretKeys": _TEXTS,
        "endpoints": Items(Fields({"interface": _TEXT, "id": _TEXT}, required={"interface": ""}), most=3),
        "quotas": Entries(Text(255), Entries(Text(255), Integer(), most=512), most=8),
        **dict.fromkeys(_TEXT_FIELDS, _TEXT),
        **dict.fromkeys(_COUNT_FIELDS, _COUNT),
        **dict.fromkeys(_TIME_FIELDS, TIME),
    }
)
"""The fields of all kinds that can live on a target cluster."""


def well_formed_status(status: Any) -> dict[str, Any]:
    """Returns the fields that have the right shape."""
    return STATUS.read(status, "status", Findings()) or {}
