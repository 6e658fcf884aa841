"""The pause between two polls of a test."""

from __future__ import annotations

import asyncio
import time


async def pause(began: float, least: float = 0.05) -> None:
    """Sleeps for a tenth of the time since `began`, between `least` and four times as long.

    At a fixed rate, a busy machine would get more polls per test and become busier still.
    """
    await asyncio.sleep(max(least, min(4 * least, (time.monotonic() - began) / 10)))
