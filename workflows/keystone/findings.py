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


def has_finding(status: Mapping[str, Any]) -> bool:
    """True if an order with this status reports a resource that is missing, disabled or changed in Keystone."""
    return any(condition.get("reason") in REASONS for condition in status.get("conditions") or ())
