"""Reads the bodies of one API server's responses, with limits on their size and on the memory and CPU of all together.

aiohttp decompresses a body piece by piece, so the sizes are those after decompression. While the unfinished bodies take
more than `SHARED_BYTES`, only one large body is read at a time, and TCP makes the server wait with the others.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncGenerator, Iterator
from contextlib import closing, contextmanager

import aiohttp

from activities.clients.kube.documents import MIB, Implausible, TooLarge

MOST_BYTES = 16 * MIB
"""The limit of one response or watch event. An object has 1.5 MiB at most, but JSON needs six bytes for a `<`."""
SHARED_BYTES = 16 * MIB
EVENT_SECONDS = 30.0
"""The time from the first byte of a watch event to its last."""
CPU_SHARE = 0.5

_SMALL_BYTES = 64 * 1024
_BURST_SECONDS = 2.0
_LINE_ENDS = re.compile(rb"\n\s*")


class Bodies:
    """The bodies that are being read from one API server.

    is_paced  processing them may take only `CPU_SHARE` of the time, apart from a short burst
    """

    def __init__(self, *, is_paced: bool) -> None:
        self.buffered = 0
        self.overdraft = asyncio.Lock()
        self._is_paced = is_paced
        self._paused_until = 0.0

    async def read(self, content: aiohttp.StreamReader) -> bytes:
        """Returns a whole body. Raises `TooLarge`."""
        with closing(_Buffer(self)) as buffer:
            while chunk := await content.read(_SMALL_BYTES):
                await buffer.add(chunk)
            await self._wait_for_share()
            return buffer.take()

    async def lines(self, content: aiohttp.StreamReader, seconds: float) -> AsyncGenerator[bytes]:
        """Yields the lines of a watch, and ends after `seconds` even if the server does not. Raises `Implausible`."""
        ends_at = time.monotonic() + seconds
        with closing(_Buffer(self)) as buffer:
            while time.monotonic() < ends_at and (chunk := await buffer.read_in_time(content)):
                *ends, rest = _LINE_ENDS.split(chunk)
                for end in ends:
                    await buffer.add(end)
                    await self.wait_for_turn()
                    if buffer.data:
                        yield buffer.take()
                await buffer.add(rest)

    @contextmanager
    def processing(self) -> Iterator[None]:
        """Charges the CPU time of a block that processes a body to the server."""
        started_at = time.thread_time()
        try:
            yield
        finally:
            if self._is_paced:
                earned_at = max(self._paused_until, time.monotonic() - _BURST_SECONDS)
                self._paused_until = earned_at + (time.thread_time() - started_at) / CPU_SHARE

    async def wait_for_turn(self) -> None:
        """Lets other tasks run, and waits while the server has used more than its share of the CPU."""
        await asyncio.sleep(0)
        await self._wait_for_share()

    async def _wait_for_share(self) -> None:
        while (seconds := self._paused_until - time.monotonic()) > 0:  # noqa: ASYNC110
            await asyncio.sleep(seconds)


class _Buffer:
    """The received part of one body or line, which counts toward `SHARED_BYTES`."""

    def __init__(self, bodies: Bodies) -> None:
        self.data = bytearray()
        self._bodies = bodies
        self._has_overdraft = False
        self._waited = 0.0

    async def read_in_time(self, content: aiohttp.StreamReader) -> bytes:
        """Returns the next chunk of a watch. Only the time spent waiting for the server counts against a line."""
        if not self.data:
            return await content.read(_SMALL_BYTES)
        started_at = time.monotonic()
        try:
            async with asyncio.timeout(EVENT_SECONDS - self._waited) as limit:
                return await content.read(_SMALL_BYTES)
        except TimeoutError:
            if limit.expired():
                raise Implausible(f"a watch event took more than {EVENT_SECONDS:g} s to arrive") from None
            raise
        finally:
            self._waited += time.monotonic() - started_at

    async def add(self, chunk: bytes) -> None:
        size = len(self.data) + len(chunk)
        if size > MOST_BYTES:
            raise TooLarge(f"it is larger than {MOST_BYTES // MIB} MiB")
        if size > _SMALL_BYTES and self._bodies.buffered > SHARED_BYTES and not self._has_overdraft:
            self._has_overdraft = await self._bodies.overdraft.acquire()
        self.data += chunk
        self._bodies.buffered += len(chunk)

    def take(self) -> bytes:
        data = bytes(self.data)
        self.close()
        return data

    def close(self) -> None:
        self._bodies.buffered -= len(self.data)
        self.data = bytearray()
        self._waited = 0.0
        if self._has_overdraft:
            self._has_overdraft = False
            self._bodies.overdraft.release()
