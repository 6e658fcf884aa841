"""A TCP proxy in front of a server. It can delay requests, and drop traffic without closing connections."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial

Hold = Callable[[Callable[[], None]], object]
"""Calls its argument later, in the order in which it has received them."""


class Forwarder:
    """After `swallow`, open connections stay open and carry nothing, and new ones are taken and wait for `heal`.

    delay  the seconds for which it holds back the data that a client sends, or a function that holds it back
    """

    def __init__(self, host: str, port: int, delay: float | Hold = 0.0) -> None:
        self._to = (host, port)
        self._delay = delay
        self._may_pass = asyncio.Event()
        self._may_pass.set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._kept: list[asyncio.StreamWriter] = []
        self.port = 0
        self.connections = 0

    def swallow(self) -> None:
        """Silences all open connections permanently. Connections made after `heal` work."""
        self._may_pass = asyncio.Event()
        for task in self._tasks:
            task.cancel()

    def heal(self) -> None:
        self._may_pass.set()

    def cut(self) -> None:
        """Closes all connections."""
        for writer in self._kept:
            writer.close()
        self._kept.clear()

    async def take(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        self._kept.append(writer)
        may_pass = self._may_pass
        await may_pass.wait()
        try:
            out, back = await asyncio.open_connection(*self._to)
        except ConnectionRefusedError:
            writer.close()
            return
        self._kept.append(back)
        if may_pass is not self._may_pass:
            return  # silenced while it was connecting
        for pump in (self._pump_delayed(reader, back), self._pump(out, writer)):
            task = asyncio.ensure_future(pump)
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _pump_delayed(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        """Delays each packet from its arrival, so that a request in several packets is delayed only once."""
        if not self._delay:
            await self._pump(source, sink)
            return
        hold = self._delay if callable(self._delay) else partial(asyncio.get_running_loop().call_later, self._delay)
        with suppress(OSError):
            while data := await source.read(65536):
                hold(partial(_write_unless_closed, sink, data))
        hold(sink.close)

    async def _pump(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        try:
            while data := await source.read(65536):
                sink.write(data)
                await sink.drain()
            sink.close()
        except OSError:
            sink.close()


def _write_unless_closed(sink: asyncio.StreamWriter, data: bytes) -> None:
    if not sink.is_closing():
        sink.write(data)


@asynccontextmanager
async def forwarding(
    host: str, port: int, *, listen_on: int = 0, delay: float | Hold = 0.0
) -> AsyncIterator[Forwarder]:
    forwarder = Forwarder(host, port, delay)
    server = await asyncio.start_server(forwarder.take, "127.0.0.1", listen_on)
    forwarder.port = server.sockets[0].getsockname()[1]
    try:
        yield forwarder
    finally:
        forwarder.heal()
        forwarder.swallow()
        server.close()
        forwarder.cut()
