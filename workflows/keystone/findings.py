"""The reasons with which an order reports a finding: a change by hand in Keystone that a resync has detected."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

MISSING = "MissingInKeystone"
DISABLED = "DisabledInKeystone"
CHANGED = "ChangedInKeystone"
REASONS = (MISSING, DISABLED, CHANGED)
"""The reasons of a condition that reports a finding, worst first."""

UNCHECKED = "NotCheckedInKeystone"
"""The reason of a True condition if Keystone did not answer the last resync."""

_ADMIN_REJECTED = "Keystone refuses the plane's admin"


def describe_rejected_admin(cause: str, plane: str) -> str:
    """Returns the beginning of the message of `UNCHECKED` after Keystone has rejected the admin's credential."""
    return (
        f"{_ADMIN_REJECTED} ({cause}). It is not asked again before the next resync; check ControlPlane {plane} first."
    )


def reports_rejected_admin(status: Mapping[str, Any]) -> bool:
    """True if the last resync of an order with this status has failed because Keystone rejected the admin."""
    return any(
        condition.get("reason") == UNCHECKED and condition.get("message", "").startswith(_ADMIN_REJECTED)
        for condition in status.get("conditions") or ()
    )


def has_finding(status: Mapping[str, Any]) -> bool:
    """True if an order with this status reports a resource that is missing, disabled or changed in Keystone."""
    return any(condition.get("reason") in REASONS for condition in status.get("conditions") or ())
