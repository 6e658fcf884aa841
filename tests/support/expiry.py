"""Builds orders whose delivered credential expires."""

from datetime import UTC, datetime, timedelta
from typing import Any

from activities.api.text.times import rfc3339

START = datetime(2026, 1, 1, tzinfo=UTC)
SECOND = timedelta(seconds=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)


def with_status(spec: dict[str, Any], **status: object) -> dict[str, Any]:
    """Returns the order `team-a/app` of the ControlPlane `openstack/cp`. Fields with the value None are left out."""
    return {
        "metadata": {"name": "app", "namespace": "team-a", "uid": "uid", "generation": 1},
        "spec": {"controlPlaneRef": {"name": "cp", "namespace": "openstack"}, **spec},
        "status": {field: value for field, value in status.items() if value is not None},
    }


def credential(
    interval: timedelta = 30 * DAY,
    grace: timedelta = DAY,
    reason: str = "",
    created: datetime = START,
    **status: object,
) -> dict[str, Any]:
    """Returns a KeystoneApplicationCredential. With a `reason`, it has not been Ready since it got its credential."""
    state = {"status": "False" if reason else "True", "observedGeneration": 1, "lastTransitionTime": rfc3339(created)}
    conditions = [
        {"type": "CredentialReady", "reason": reason or "CredentialMinted", **state},
        {"type": "Ready", "reason": "NotAllReady" if reason else "AllReady", **state},
    ]
    fields = {
        "conditions": conditions,
        "secretName": "app-credentials",
        "credentialID": "id",
        "credentialGeneration": 1,
        "lastRotation": rfc3339(created),
        "nextRotation": rfc3339(created + interval),
        "credentialExpiresAt": rfc3339(created + interval + grace),
    }
    rotation = {"interval": f"{interval // SECOND}s", "gracePeriod": f"{grace // SECOND}s"}
    return with_status({"rotation": rotation}, **(fields | status))
