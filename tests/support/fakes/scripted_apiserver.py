"""A fake API server with scripted responses to list and watch requests.

It serves real HTTP on a real socket and records requests for tests to count.
"""

import asyncio
import json
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, LEASE, MARIADB, SECRET
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.transport import Transport
from tests.support.registry import REGISTRY
from watcher.events.sources import sources_of

_PLURALS = {kind.plural for kind in (SECRET, LEASE, MARIADB, *(source.kind for source in sources_of(REGISTRY)))}

Object = dict[str, Any]
Send = Callable[[str, Object], Awaitable[None]]
Behaviour = Callable[["Watching"], Awaitable[None]]


@dataclass(eq=False)
class Watching:
    """An open watch. It ends cleanly when its behaviour function returns."""

    server: ScriptedApiServer
    response: web.StreamResponse
    version: str
    cut: asyncio.Event = field(default_factory=asyncio.Event)

    async def until_cut(self, behaviour: Behaviour) -> None:
        tasks = [asyncio.ensure_future(behaviour(self)), asyncio.ensure_future(self.cut.wait())]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def send(self, type_: str, found: Object) -> None:
        await self.response.write(json.dumps({"type": type_, "object": found}).encode() + b"\n")


class ScriptedApiServer:
    """Serves one kind, KeystoneProject by default.

    Lists return `objects`. `lists` and `watches` hold overrides for the next requests.
    """

    def __init__(self, bookmark_seconds: float) -> None:
        self.bookmark_seconds = bookmark_seconds
        self._others: dict[str, ScriptedApiServer] = {}
        self.objects: list[Object] = []
        self.version = "100"
        self.lists: deque[web.Response | None] = deque()
        self.watches: deque[web.Response | Behaviour] = deque()
        self.usual: web.Response | Behaviour | None = None
        self.always: Callable[[], web.Response] | None = None
        self.requests: list[tuple[str, dict[str, str], str]] = []
        self.url = ""
        self.said: list[tuple[int, str, Object]] = []
        self._open: set[Watching] = set()

    @property
    def listed(self) -> int:
        return sum(what == "list" for what, _, _ in self.requests)

    @property
    def versions(self) -> list[str | None]:
        """The start version of each watch request."""
        return [query.get("resourceVersion") for what, query, _ in self.requests if what == "watch"]

    def of(self, plural: str) -> ScriptedApiServer:
        """The same for another kind."""
        if plural == KEYSTONE_PROJECT.plural:
            return self
        return self._others.setdefault(plural, ScriptedApiServer(self.bookmark_seconds))

    async def route(self, request: web.Request) -> web.StreamResponse:
        parts = request.path.strip("/").split("/")
        if parts[:-1] == ["api", "v1", "namespaces"]:
            namespaces = self.of("namespaces")
            return namespaces.always() if namespaces.always else namespaces.named(parts[-1])
        at = next(n for n, part in enumerate(parts) if part in _PLURALS)
        server, name = self.of(parts[at]), "/".join(parts[at + 1 :])
        if request.method == "PATCH":
            await server.say("MODIFIED", await request.json())
        return server.named(name) if name else await server.answer(request)

    def named(self, name: str) -> web.Response:
        """A get of one object."""
        self.requests.append(("get", {"name": name}, ""))
        found = next((item for item in self.objects if item["metadata"]["name"] == name), None)
        return web.json_response(found) if found else refusal(404, "NotFound", name=name)

    async def answer(self, request: web.Request) -> web.StreamResponse:
        query = dict(request.query)
        what = "watch" if query.get("watch") == "true" else "list"
        self.requests.append((what, query, request.headers.get("Accept", "")))
        if self.always:
            return self.always()
        if what == "list":
            return (self.lists.popleft() if self.lists else None) or web.json_response(
                {"kind": "List", "metadata": {"resourceVersion": self.version}, "items": self.objects}
            )
        behaviour = self.watches.popleft() if self.watches else self.usual or idle
        if isinstance(behaviour, web.Response):
            return behaviour
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        watching = Watching(self, response, query.get("resourceVersion", ""))
        self._open.add(watching)
        try:
            await watching.until_cut(behaviour)
        finally:
            self._open.discard(watching)
        return response

    async def say(self, type_: str, found: Object) -> None:
        """Sends an event to all open watches, and to later watches that start at an earlier version."""
        self.version = str(int(self.version) + 1)
        found["metadata"]["resourceVersion"] = self.version
        self.objects = [item for item in self.objects if item["metadata"]["name"] != found["metadata"]["name"]]
        if type_ != "DELETED":
            self.objects.append(found)
        self.said.append((int(self.version), type_, found))
        for watching in tuple(self._open):
            with suppress(ConnectionResetError):  # the client disconnected and will resume from this version
                await watching.send(type_, found)

    def cut(self) -> None:
        """Ends every watch that is open."""
        for watching in tuple(self._open):
            watching.cut.set()


async def idle(watching: Watching) -> None:
    """Healthy behaviour: sends the events since the version, then bookmarks."""
    for said, type_, found in watching.server.said:
        if said > int(watching.version):
            await watching.send(type_, found)
    while True:
        await asyncio.sleep(watching.server.bookmark_seconds)
        await watching.send("BOOKMARK", {"metadata": {"resourceVersion": watching.server.version}})


async def silent(_: Watching) -> None:
    """Stays open and sends nothing."""
    await asyncio.sleep(3600)


async def ended(_: Watching) -> None:
    """Ends immediately."""


def saying(*events: tuple[str, Object], then: Behaviour = idle) -> Behaviour:
    async def say(watching: Watching) -> None:
        for type_, found in events:
            await watching.send(type_, found)
        await then(watching)

    return say


def refusal(code: int, reason: str, message: str = "", **details: str) -> web.Response:
    status = {"kind": "Status", "code": code, "reason": reason, "message": message, "details": details}
    return web.json_response(status, status=code)


def gone() -> Object:
    return {"kind": "Status", "code": 410, "reason": "Gone", "message": "too old resource version"}


@asynccontextmanager
async def serving(bookmark_seconds: float = 30) -> AsyncIterator[tuple[ScriptedApiServer, Cluster]]:
    """The server and a client of it, as the management cluster. A watch without a bookmark in time counts as silent."""
    server = ScriptedApiServer(bookmark_seconds)
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", server.route)
    runner = web.AppRunner(app, shutdown_timeout=0.1)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    server.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    cluster = client(server.url)
    try:
        yield server, cluster
    finally:
        await cluster.close()
        await runner.cleanup()


def client(url: str, name: str = "") -> Cluster:
    return Cluster(name, Transport(url))


class Mute:
    """Accepts connections, but does not respond until the test allows it."""

    def __init__(self) -> None:
        self.asked = 0
        self.answers = False

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while await reader.readline():
            while (await reader.readline()).strip():
                pass
            self.asked += 1
            if self.answers:
                body = json.dumps({"metadata": {"name": "reporting"}}).encode()
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
        writer.close()


@asynccontextmanager
async def mute() -> AsyncIterator[tuple[Mute, str]]:
    server = Mute()
    listening = await asyncio.start_server(server.serve, "127.0.0.1", 0)
    try:
        yield server, f"http://127.0.0.1:{listening.sockets[0].getsockname()[1]}"
    finally:
        listening.close()
