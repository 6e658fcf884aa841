"""Runs the active replica inside a `with` block, and checks that no event has ended it."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from watcher.engine import Engine


@asynccontextmanager
async def running(engine: Engine) -> AsyncIterator[Engine]:
    task = asyncio.ensure_future(engine.run())
    try:
        yield engine
    finally:
        task.cancel()
        await asyncio.wait([task])
    assert task.cancelled(), task.exception()
