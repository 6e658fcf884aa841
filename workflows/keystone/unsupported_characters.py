"""Finds the texts in an order's spec that Keystone may be unable to store.

Its tables in MySQL and MariaDB have three bytes for a character. It answers 500 to a request with a longer one, and
K-ORC reports such a failed search as an empty one. Other databases have no such limit, so the order is still tried.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

_LAST_STORABLE = 0xFFFF
_UNLIMITED = ("secret", "serviceName")
"""The first does not reach Keystone, which stores the second as escaped JSON."""


def describe_unstorable(spec: Mapping[str, Any]) -> str:
    """Returns sentences that name the fields with a character such as an emoji. Empty if there is none."""
    fields = list(_unstorable_fields("spec", spec))
    if not fields:
        return ""
    return (
        f"Keystone cannot store an emoji or another character above U+FFFF in MySQL or MariaDB. Remove it from"
        f" {', '.join(fields)}."
    )


def _unstorable_fields(path: str, value: object) -> Iterator[str]:
    if isinstance(value, Mapping):
        for field, inner in value.items():
            if field not in _UNLIMITED:
                yield from _unstorable_fields(f"{path}.{field}", inner)
    elif isinstance(value, list):
        for number, inner in enumerate(value):
            yield from _unstorable_fields(f"{path}[{number}]", inner)
    elif isinstance(value, str) and any(ord(character) > _LAST_STORABLE for character in value):
        yield path
