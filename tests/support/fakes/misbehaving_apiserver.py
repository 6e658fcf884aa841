"""A server on loopback whose responses no API server would send. A test chooses a `Behavior` for each request."""

import asyncio
import itertools
import json
import zlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

MIB = 2**20

Object = dict[str, Any]
Behavior = Callable[[web.Request], Awaitable[web.StreamResponse]]


@dataclass
class MisbehavingServer:
    """`behavior` answers every request, and may be replaced at any time."""

    behavior: Behavior
    url: str = ""
    requests: list[web.Request] = field(default_factory=list)

    @property
    def kubeconfig(self) -> str:
        """Registers the server as a target cluster."""
        return json.dumps({
            "current-context": "x", "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
            "clusters": [{"name": "x", "cluster": {"server": self.url}}],
            "users": [{"name": "x", "user": {"token": "unchecked"}}],
        })  # fmt: skip


@asynccontextmanager
async def misbehaving(behavior: Behavior) -> AsyncIterator[MisbehavingServer]:
    server = MisbehavingServer(behavior)

    async def answer(request: web.Request) -> web.StreamResponse:
        server.requests.append(request)
        return await server.behavior(request)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", answer)
    runner = web.AppRunner(app, shutdown_timeout=0.1, handler_cancellation=True, access_log=None)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    server.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    try:
        yield server
    finally:
        await runner.cleanup()


def sending(body: bytes | Object, status: int = 200, **headers: str) -> Behavior:
    """Sends this body. `Content_Encoding` stands for the header `Content-Encoding`."""
    data = body if isinstance(body, bytes) else json.dumps(body).encode()
    named = {name.replace("_", "-"): value for name, value in headers.items()}

    async def send(_: web.Request) -> web.StreamResponse:
        return web.Response(body=data, status=status, headers=named, content_type="application/json")

    return send


def streaming(chunks: Callable[[], Iterable[bytes]], pause: float = 0, status: int = 200) -> Behavior:
    """Sends the chunks, which may be endless, as fast as the client reads them or with a pause after each."""

    async def send(request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse(status=status, headers={"Content-Type": "application/json"})
        with suppress(ConnectionError):
            await response.prepare(request)
            for chunk in chunks():
                await response.write(chunk)
                await asyncio.sleep(pause)
        return response

    return send


def by_request(
    *, get: Behavior | None = None, lists: Behavior | None = None, watch: Behavior | None = None
) -> Behavior:
    """Tells watches and lists from other requests. By default, the cluster is empty and quiet."""
    absent = {"kind": "Status", "code": 404, "reason": "NotFound", "details": {"name": "any"}}

    async def send(request: web.Request) -> web.StreamResponse:
        if "watch" in request.query:
            return await (watch or streaming(lambda: itertools.repeat(b"\n"), pause=30))(request)
        if "limit" in request.query:
            return await (lists or sending(page([])))(request)
        return await (get or sending(absent, 404))(request)

    return send


def page(items: list[Object], token: str = "") -> Object:
    return {"metadata": {"resourceVersion": "1", "continue": token}, "items": items}


def event(body: Object, type_: str = "ADDED") -> bytes:
    return json.dumps({"type": type_, "object": body}).encode() + b"\n"


def paging(item: Callable[[int], Object], count: int | None = None) -> Behavior:
    """Lists `count` numbered objects in pages of the requested size. Without a count, `continue` never ends."""

    async def send(request: web.Request) -> web.StreamResponse:
        start = int(request.query.get("continue") or 0)
        end = start + int(request.query["limit"])
        is_last = count is not None and end >= count

        def chunks() -> Iterable[bytes]:
            yield json.dumps(page([], "" if is_last else str(end))).encode().removesuffix(b"]}")
            for number in range(start, count if is_last else end):
                yield (b"," if number > start else b"") + json.dumps(item(number)).encode()
            yield b"]}"

        return await streaming(chunks)(request)

    return send


def gzip_bomb(body: Object, mebibytes: int, status: int = 200) -> Behavior:
    """Sends the object with a field of this many MiB, compressed to a thousandth."""
    compressor = zlib.compressobj(wbits=31)
    start = compressor.compress(json.dumps(body).encode()[:-1] + b', "padding": "') + compressor.flush(
        zlib.Z_FULL_FLUSH
    )
    # After a full flush, a block can be repeated. Only the checksum at the end is then wrong, so it is left out.
    block = compressor.compress(b"a" * MIB) + compressor.flush(zlib.Z_FULL_FLUSH)
    end = compressor.compress(b'"}\n') + compressor.flush(zlib.Z_FULL_FLUSH)
    return sending(start + block * mebibytes + end, status, Content_Encoding="gzip")


def endless_line(status: int = 200) -> Behavior:
    return streaming(lambda: itertools.chain([b'{"padding": "'], itertools.repeat(b"a" * MIB)), status=status)


def one_byte_a_second(status: int = 200) -> Behavior:
    return streaming(lambda: itertools.chain([b'{"padding": "'], itertools.repeat(b"a")), pause=1, status=status)
