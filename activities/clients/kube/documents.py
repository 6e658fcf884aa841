"""Parses the JSON of an API server within a fixed amount of memory.

Parsed JSON can take fifty times the size of its text, so the memory is estimated before the text is parsed. The limits
admit every object that etcd stores by default (1.5 MiB), because anyone who may create a Secret can write such an
object, and it must not stop a list or a watch. Its padding is left out instead: `parse` empties the levels below
`KEPT_LEVELS`, and `shrink` removes the largest fields.
"""

from __future__ import annotations

import math
import re
from array import array
from collections.abc import Iterator
from itertools import accumulate
from typing import Any

from pydantic_core import from_json, to_json

MIB = 2**20

MOST_PARSED_BYTES = 96 * MIB
MOST_LEVELS = 10_010
"""An API server accepts objects with 10,000 levels, and a list or an event adds a few."""
KEPT_LEVELS = 100
KEPT_BYTES = 8 * MIB
"""No text that etcd stores takes this much memory. Only tens of thousands of tiny values do."""

_MOST_STRINGS = 1_000_000
_MOST_DIGITS = 32
_MOST_FIELDS = 100
_PARTS: dict[str, Any] = {"metadata": {"annotations": {}}, "spec": {}, "status": {}}
"""The parts of an object whose fields are removed one by one, unless they have more than `_MOST_FIELDS`."""
_LONG_NUMBER = re.compile(rb"[0-9][-+.0-9eE]{4,}")
_STRING_OR_BRACKET = re.compile(rb'"(?:[^"\\]++|\\.)*+"?|[][{}]', re.DOTALL)
_LEVEL_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_OTHER_THAN_BRACKETS = bytes(set(range(256)) - set(b"[{]}"))
_BYTES_PER_MARK = {b"{": 184, b"{}": -120, b"[": 80, b'"': 56, b":": 32, b",": 32}
"""What CPython needs for a dict, an empty dict, a list, a string, an entry, and an item such as a number."""


class Implausible(Exception):
    """No API server would send this response. The text says why, and quotes nothing of the response."""


class TooLarge(Implausible):
    """The response exceeds a size limit. For a list, that only means that it has too many objects."""


def parse(data: bytes, most_bytes: int = MOST_PARSED_BYTES) -> dict[str, Any] | None:
    """Returns the JSON object, or None if the data is anything else. Raises `Implausible`.

    most_bytes  the limit on the memory of the result
    """
    unescaped = _without_escaped_quotes(data)
    if unescaped.count(b'"') > 2 * _MOST_STRINGS:
        raise TooLarge(f"it has more than {_MOST_STRINGS:,} strings")
    structure = _without_strings(unescaped)
    if _estimate(data, structure) > most_bytes:
        raise TooLarge(f"it would take more than {most_bytes // MIB} MiB of memory")
    levels = max(accumulate(array("b", structure.translate(_LEVEL_STEPS, _OTHER_THAN_BRACKETS))), default=0)
    if levels > MOST_LEVELS:
        raise Implausible(f"it is nested more than {MOST_LEVELS:,} levels deep")
    try:
        # Unlike `json`, this parser rejects lone surrogates, and needs no decoded copy of the whole text.
        document = from_json(
            _without_deep_levels(data) if levels > KEPT_LEVELS else data, allow_inf_nan=False, cache_strings="keys"
        )
        numbers = (match[0] for match in _LONG_NUMBER.finditer(structure))
        if any(len(number) > _MOST_DIGITS or math.isinf(float(number)) for number in numbers):
            raise Implausible("it has a number that is out of range")
    except ValueError:
        return None
    return document if isinstance(document, dict) else None


def size_of(value: object) -> int:
    """Estimates the memory of a parsed value, in bytes."""
    data = to_json(value)
    return _estimate(data, _without_strings(_without_escaped_quotes(data)))


def shrink(body: Any, most_bytes: int = KEPT_BYTES) -> None:
    """Removes the largest annotations and fields of an object, until the rest takes about `most_bytes` at most."""
    if not isinstance(body, dict) or size_of(body) <= most_bytes:
        return
    if len(body) > _MOST_FIELDS:
        for key in body.keys() - {"apiVersion", "kind", *_PARTS}:
            del body[key]
    fields = [(size_of({key: part[key]}), part, key) for part, key in _fields(body, _PARTS)]
    for size, part, key in sorted(fields, key=lambda field: field[0]):
        most_bytes -= size
        if most_bytes < 0:
            del part[key]


def _fields(part: dict[str, Any], parts: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yields the fields that `shrink` may remove, each as its parent and its key."""
    for key, value in part.items():
        if key in parts and isinstance(value, dict) and len(value) <= _MOST_FIELDS:
            yield from _fields(value, parts[key])
        else:
            yield part, key


def _without_escaped_quotes(data: bytes) -> bytes:
    return data.replace(b"\\\\", b"").replace(b'\\"', b"")


def _without_strings(unescaped: bytes) -> bytes:
    """Replaces each string with one quote."""
    return b'"'.join(unescaped.split(b'"')[::2])


def _estimate(data: bytes, structure: bytes) -> int:
    # One emoji makes Python store every character of its string in four bytes.
    width = 1 if data.isascii() and b"\\u" not in data else 4
    return width * len(data) + sum(size * structure.count(mark) for mark, size in _BYTES_PER_MARK.items())


def _without_deep_levels(data: bytes) -> bytes:
    """Empties the objects and arrays at level `KEPT_LEVELS`."""
    kept = bytearray()
    level = start = 0
    for token in _STRING_OR_BRACKET.finditer(data):
        if token[0] in b"[{":
            level += 1
            if level == KEPT_LEVELS:
                kept += data[start : token.end()]
        elif token[0] in b"]}":
            if level == KEPT_LEVELS:
                start = token.start()
            level -= 1
    return bytes(kept + data[start:])
