"""The reasons with which an order reports Keystone's answer to a resync. `workflows.keystone.resync` asks for it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

MISSING = "MissingInKeystone"
DISABLED = "DisabledInKeystone"
CHANGED = "ChangedInKeystone"
REASONS = (MISSING, DISABLED, CHANGED)
"""The reasons of a condition that reports a finding, worst first."""

UNCHECKED = "NotCheckedInKeystone"
"""The reason of a True condition while the last resync is without an answer."""


def is_reported(status: Mapping[str, Any]) -> bool:
    """True if an order with this status reports a finding."""
    return any(condition.get("reason") in REASONS for condition in status.get("conditions") or ())
