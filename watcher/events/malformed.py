"""Keeps one malformed object from stopping a stream. Watched objects are untrusted input."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def unless_malformed(read: Callable[[], T]) -> T | None:
    """Returns the result of `read`, or None if the object has an unexpected shape."""
    try:
        return read()
    except (ArithmeticError, AttributeError, KeyError, TypeError, ValueError, RecursionError):
        return None
