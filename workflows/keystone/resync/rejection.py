"""Builds and recognizes the message for a rejected admin credential. The watcher reads it from an order's status."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.keystone.findings import UNCHECKED

_ADMIN_REJECTED = "Keystone refuses the plane's admin"


def describe_rejected_admin(cause: str, plane: str) -> str:
    """Returns the beginning of the message of `UNCHECKED` after Keystone has rejected the admin's credential."""
    return (
        f"{_ADMIN_REJECTED} ({cause}). Authentication is not retried until the next resync. Check ControlPlane {plane}"
        " first."
    )


def reports_rejected_admin(status: Mapping[str, Any]) -> bool:
    """True if the last resync of an order with this status has failed because Keystone rejected the admin."""
    return any(
        condition.get("reason") == UNCHECKED and condition.get("message", "").startswith(_ADMIN_REJECTED)
        for condition in status.get("conditions") or ()
    )
