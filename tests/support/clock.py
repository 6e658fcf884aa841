"""Virtual time: the event loop advances the product's clock instead of waiting.

A story of hours runs in milliseconds, with deterministic timing.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import selectors
import sys
import time
from collections.abc import Coroutine, Iterator
from typing import Any, TypeVar
from unittest import mock

Answer = TypeVar("Answer")

_BEGIN = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
_READERS = ("activities.", "workflows.", "tests.")


class _Clock(selectors.DefaultSelector):
    """The loop's selector. With nothing to read, it advances the clock by the timeout."""

    def __init__(self) -> None:
        super().__init__()
        self.seconds = 1000.0

    def time(self) -> float:
        return self.seconds

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(0)
        if not ready and timeout is None:
            raise RuntimeError("everything waits, and nothing would ever happen")
        if not ready and timeout is not None:
            self.seconds += max(timeout, 0.0)
        return ready


def run(story: Coroutine[Any, Any, Answer]) -> Answer:
    """Runs a coroutine to completion on its own loop and clock."""
    clock = _Clock()
    with _read_from(clock), asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(clock)) as runner:
        return runner.run(story)


@contextlib.contextmanager
def _read_from(clock: _Clock) -> Iterator[None]:
    """Points `time.monotonic` and `datetime.now` at the clock, in the product and its tests."""

    class Datetime(datetime.datetime):
        @classmethod
        def now(cls, tz: datetime.tzinfo | None = None) -> Any:
            return (_BEGIN + datetime.timedelta(seconds=clock.seconds)).astimezone(tz)

    with contextlib.ExitStack() as patches:
        patches.enter_context(mock.patch.object(time, "monotonic", clock.time))
        for name, module in list(sys.modules.items()):
            if name.startswith(_READERS) and vars(module).get("datetime") is datetime.datetime:
                patches.enter_context(mock.patch.object(module, "datetime", Datetime))
        yield
