"""Polling for tests."""

import asyncio
import inspect
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from temporalio.client import WorkflowHandle

from activities.api.orders.identity import CHANGED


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


async def reconciled(handle: WorkflowHandle[Any, Any]) -> None:
    """Waits for the end of an ordinary reconciliation. Unlike a resync, that asks Keystone nothing."""
    await handle.signal(CHANGED)

    async def rests() -> bool:
        raw = (await handle.describe()).raw_description
        is_working = any(each.activity_type.name != "settle" for each in raw.pending_activities)
        return not is_working and not raw.HasField("pending_workflow_task")

    await until(rests, seconds=120)


async def next_second() -> None:
    """Waits until the clock shows another second, because Kubernetes stores times in whole seconds."""
    await asyncio.sleep(1.01 - datetime.now(UTC).timestamp() % 1)
