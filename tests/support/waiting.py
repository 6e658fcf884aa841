"""Polling for tests."""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import Any


async def pause(began: float, least: float = 0.05) -> None:
    """Sleeps for a tenth of the time since `began`, between `least` and four times as long.

    At a fixed rate, a busy machine would get more polls per test and become busier still.
    """
    await asyncio.sleep(max(least, min(4 * least, (time.monotonic() - began) / 10)))


async def until(
    look: Callable[[], Any], holds: Callable[[Any], object] = bool, seconds: float = 60, every: float = 0.05
) -> Any:
    """Polls a function or coroutine until its result holds, and returns that. The limit only ends a test that hangs."""
    began = time.monotonic()
    while True:
        seen = look()
        if inspect.isawaitable(seen):
            seen = await seen
        if holds(seen):
            return seen
        assert time.monotonic() < began + seconds, f"not as awaited after {seconds:g} s: {str(seen)[:1500]}"
        await pause(began, every)


async def next_second() -> None:
    """Waits until the clock shows another second, because Kubernetes stores times in whole seconds."""
    await asyncio.sleep(1.01 - time.time() % 1)
