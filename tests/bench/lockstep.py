"""A clock that counts sequential round trips.

The proxies hold every request until no thread of the stack can run, and then release all at once. That is one tick.
The ticks between two moments are the longest chain of round trips between them. Computation counts as nothing.
"""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

_SAMPLE_SECONDS = 0.003
_IDLE_SAMPLES = 3
_LONGEST_TICK_SECONDS = 4.0
"""A process that never rests must not stop the others."""


class Lockstep:
    """Pass `hold` to the proxies. Outside of `running`, it delays nothing."""

    def __init__(self) -> None:
        self._held: list[Callable[[], None]] | None = None

    def hold(self, send: Callable[[], None]) -> None:
        if self._held is None:
            send()
        else:
            self._held.append(send)

    @asynccontextmanager
    async def running(self, pids: Iterable[int]) -> AsyncIterator[list[float]]:
        """Runs these processes in lockstep. Yields the times of the ticks, which grow until the block ends."""
        ticks: list[float] = []
        self._held = held = []
        task = asyncio.create_task(_tick(held, list(pids), ticks))
        try:
            yield ticks
        finally:
            task.cancel()
            self._held = None
            _release(held)


async def _tick(held: list[Callable[[], None]], pids: list[int], ticks: list[float]) -> None:
    while True:
        idle_samples, began = 0, time.monotonic()
        while idle_samples < _IDLE_SAMPLES and time.monotonic() - began < _LONGEST_TICK_SECONDS:
            before = len(held)
            await asyncio.sleep(_SAMPLE_SECONDS)
            idle_samples = idle_samples + 1 if len(held) == before and not any(map(_can_run, pids)) else 0
        if held:
            ticks.append(time.time())
            _release(held)


def _release(held: list[Callable[[], None]]) -> None:
    while held:
        held.pop(0)()


def _can_run(pid: int) -> bool:
    """True if a thread of the process is running, or waits for a processor or a disk."""
    with suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with suppress(OSError):
                if Path(f"/proc/{pid}/task/{thread}/stat").read_bytes().rpartition(b") ")[2][:1] in b"RD":
                    return True
    return False
