"""Virtual time: the event loop advances the product's clock instead of waiting.

A story of hours runs in milliseconds, with deterministic timing. The clock advances whenever the loop has nothing to
read, so nothing may be in transit outside the loop. Work for threads is therefore done in the loop. HTTP clients reach
the loop's own servers over socket pairs, because the kernel may deliver a TCP packet late. Other ports refuse.
"""

import asyncio
import contextlib
import datetime
import errno
import functools
import random
import selectors
import socket
import sys
import time
from collections.abc import Callable, Coroutine, Iterator
from typing import Any
from unittest import mock

import aiohappyeyeballs

_BEGIN = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
_READERS = ("activities.", "workflows.", "tests.", "watcher.periodic.orphans")


class Clock(selectors.DefaultSelector):
    """The loop's selector. With nothing to read, it advances the clock by the timeout."""

    def __init__(self) -> None:
        super().__init__()
        self.seconds = 1000.0

    def time(self) -> float:
        return self.seconds

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout == 0 and len(self.get_map()) == 1:
            return []  # the loop has work, and no socket except the one that wakes it
        ready = super().select(0)
        if not ready and timeout is None:
            raise RuntimeError("everything waits, and nothing would ever happen")
        if not ready and timeout is not None:
            self.seconds += max(timeout, 0.0)
        return ready


class Loop(asyncio.SelectorEventLoop):
    """A loop without threads whose clients and servers are connected directly."""

    def __init__(self, clock: Clock) -> None:
        super().__init__(clock)
        self._clock_resolution = 2e-8  # after 194 days, a float cannot add a nanosecond, and no timer would fire
        self._listeners: dict[int, tuple[asyncio.Server, Any]] = {}

    async def create_server(self, protocol_factory: Any, *address: Any, **options: Any) -> Any:
        server = await super().create_server(protocol_factory, *address, **options)
        self._listeners[server.sockets[0].getsockname()[1]] = server, protocol_factory
        return server

    async def connect_directly(self, addr_infos: Any, **_: Any) -> socket.socket:
        """Replaces aiohttp's TCP connect."""
        server, protocol_factory = self._listeners.get(addr_infos[0][4][1], (None, None))
        if server is None or not server.is_serving():
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        near, far = socket.socketpair()
        await self.connect_accepted_socket(protocol_factory, far)
        return near

    def is_idle(self) -> bool:
        """True if the calling task is the only one, and no callback, timer or server waits."""
        has_callbacks = any(not handle.cancelled() for handle in (*self._ready, *self._scheduled))
        return len(asyncio.all_tasks(self)) == 1 and not has_callbacks and not self._listeners

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:
        future = self.create_future()
        try:
            future.set_result(func(*args))
        except Exception as error:
            future.set_exception(error)
        return future


def block(seconds: float) -> None:
    """Advances the virtual clock, as a blocking call of this length would."""
    time.monotonic.__self__.seconds += seconds


def virtual(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Runs an async test on the virtual clock. Every jitter has its largest value, so that times are exact.

    An async fixture would live on the real loop. The test's fixtures return async context managers instead, and the
    test receives their values.
    """

    async def entered(fixtures: dict[str, Any]) -> None:
        async with contextlib.AsyncExitStack() as stack:
            for name, fixture in fixtures.items():
                if isinstance(fixture, contextlib.AbstractAsyncContextManager):
                    fixtures[name] = await stack.enter_async_context(fixture)
            await test(**fixtures)

    @functools.wraps(test)
    def run_test(**fixtures: Any) -> None:
        with mock.patch.object(random, "uniform", max):
            run(entered(fixtures))

    return run_test


def run[Answer](story: Coroutine[Any, Any, Answer]) -> Answer:
    """Runs a coroutine to completion on its own loop and clock."""
    clock = Clock()
    loop = Loop(clock)
    connections = mock.patch.object(aiohappyeyeballs, "start_connection", loop.connect_directly)
    with read_from(clock), connections, asyncio.Runner(loop_factory=lambda: loop) as runner:
        return runner.run(story)


@contextlib.contextmanager
def read_from(clock: Clock) -> Iterator[None]:
    """Points `time.monotonic` and `datetime.now` at the clock, in the product and its tests."""

    class Datetime(datetime.datetime):
        @classmethod
        def now(cls, tz: datetime.tzinfo | None = None) -> Any:
            return _date(clock.seconds).astimezone(tz)

    readers = [names for names in _globals_of_readers(tuple(sys.modules)) if names.get("datetime") is datetime.datetime]
    for names in readers:
        names["datetime"] = Datetime
    try:
        with mock.patch.object(time, "monotonic", clock.time):
            yield
    finally:
        for names in readers:
            names["datetime"] = datetime.datetime


@functools.lru_cache(maxsize=1)
def _globals_of_readers(modules: tuple[str, ...]) -> list[dict[str, Any]]:
    return [vars(sys.modules[name]) for name in modules if name.startswith(_READERS)]


@functools.lru_cache(maxsize=1)
def _date(seconds: float) -> datetime.datetime:
    return _BEGIN + datetime.timedelta(seconds=seconds)
