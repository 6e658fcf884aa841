"""Finds the original value of an immutable field in an order's children, for the message of an invalid order."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import Kind

REFERENCED_ORDER = "(.+)-[0-9a-f]{8}-(?:user-user|project-project)"
"""Matches the name of another order's child, and captures the name of that order."""
FINAL_NAME = "(?!c5c3-new-)(.+)"
"""Matches a name in Keystone, unless it is the interim name of a new user or service."""


@dataclass(frozen=True)
class Recorded:
    """The place where a child has the value of a field.

    suffix   a pattern for the end of the child's name
    path     the dotted path in the child's spec
    pattern  captures the field's value in the child's value
    """

    kind: Kind
    suffix: str
    path: str
    pattern: str = "(.+)"

    def value(self, children: Sequence[Child]) -> str:
        """Returns the value, or "" if no child has it."""
        for child in children:
            if child.kind != self.kind or not re.search(f"-{self.suffix}$", child.metadata.name):
                continue
            value: Any = child.spec
            for key in self.path.split("."):
                value = value.get(key) if isinstance(value, dict) else None
            if isinstance(value, str) and (match := re.fullmatch(self.pattern, value)):
                return match[1]
        return ""
