"""Fails a test if a fake receives a write during a read-only check. `Runner` marks the checks."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

import pytest

from activities.engine.errors import ReadOnlyWrite

_is_checking = ContextVar("is_checking", default=False)


@contextmanager
def checking() -> Iterator[None]:
    token = _is_checking.set(True)
    try:
        yield
    except ReadOnlyWrite as error:
        # A poll would only log this error.
        pytest.fail(str(error))
    finally:
        _is_checking.reset(token)


def note_write(description: str) -> None:
    if _is_checking.get():
        pytest.fail(f"a read-only check has written: {description}")
