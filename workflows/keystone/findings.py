"""The reasons of an order whose resource was changed by hand in Keystone."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

MISSING = "MissingInKeystone"
DISABLED = "DisabledInKeystone"
CHANGED = "ChangedInKeystone"
REASONS = (MISSING, DISABLED, CHANGED)
"""The reasons of a condition that reports a finding, worst first."""


def is_reported(status: Mapping[str, Any]) -> bool:
    """True if an order with this status reports a finding."""
    return any(condition.get("reason") in REASONS for condition in status.get("conditions") or ())
