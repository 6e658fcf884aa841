"""A gateway before the stack's Keystone, which answers chosen requests itself, as an ingress or a proxy does.

The gateway takes Keystone's port and certificate, and Keystone moves to another port. Its keys stay and K-ORC is not
restarted, so every cached token stays valid. Each move restarts Keystone, which takes seconds. Changing the answers
takes no time.

    async with gateway_before_keystone(stage) as gateway:
        with gateway.answering(404):
            ...
        with gateway.answering(401, to=all_but_logins):
            ...
        with gateway.answering(404, to=logins, times=1) as fault:
            await fault.answered()
"""

import asyncio
import dataclasses
import json
import socket
import ssl
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, closing, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from deploy.local import processes
from deploy.local import stack as stacks
from deploy.local.authority import LOCAL_NAMES, issue
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import keystone
from tests.support.stack.stage import PATIENCE, Stage, until

NO_RESPONSE = 444
"""The gateway closes the connection without a response. The number is the one that nginx logs for that."""

_UNAUTHORIZED = {"code": 401, "message": "The request you have made requires authentication.", "title": "Unauthorized"}
_ANSWERS = {
    # A Keystone node with other Fernet keys.
    401: ("application/json", json.dumps({"error": _UNAUTHORIZED})),
    # An ingress without a route, and one without a backend.
    404: ("text/plain", "404 page not found\n"),
    503: ("text/html", "<html><body><h1>503 Service Unavailable</h1></body></html>\n"),
}


@dataclass(frozen=True)
class Request:
    """`path` includes the query: "/v3/users?name=glance"."""

    method: str
    path: str
    body: bytes = field(repr=False)


def everything(request: Request) -> bool:
    return True


def logins(request: Request) -> bool:
    return request.method == "POST" and "/auth/tokens" in request.path


def all_but_logins(request: Request) -> bool:
    """Version discovery needs no token, and counts as part of a login."""
    is_discovery = request.path.rstrip("/?") in ("", "/v3")
    return not (is_discovery or logins(request))


@dataclass
class Fault:
    """One kind of wrong answer. `requests` are those that have received it."""

    status: int
    selects: Callable[[Request], bool]
    times: int | None
    requests: list[Request] = field(default_factory=list)

    async def answered(self, text: str = "", count: int = 1, seconds: float = PATIENCE) -> None:
        """Waits until `count` requests with the text in their path have received the answer."""

        async def matching() -> int:
            return sum(text in request.path for request in self.requests)

        await until(matching, lambda seen: seen >= count, seconds)


class Gateway:
    """Relays every request that no fault selects.

    keystone  an admin's session that bypasses the gateway
    relayed   the requests that have reached Keystone through the gateway
    """

    def __init__(self, direct: KeystoneAPI) -> None:
        self.keystone = direct
        self.relayed: list[Request] = []
        self._faults: list[Fault] = []
        self._lock = threading.Lock()

    @contextmanager
    def answering(
        self, status: int, to: Callable[[Request], bool] = everything, times: int | None = None
    ) -> Iterator[Fault]:
        """Within the block the selected requests get 401, 404, 503 or `NO_RESPONSE`: all, or the first `times`."""
        assert status in (*_ANSWERS, NO_RESPONSE), status
        fault = Fault(status, to, times)
        with self._lock:
            self._faults.append(fault)
        try:
            yield fault
        finally:
            with self._lock:
                self._faults = [other for other in self._faults if other is not fault]

    def route(self, request: Request) -> int | None:
        """Records the request, and returns the gateway's own status for it. None relays it."""
        with self._lock:
            for fault in self._faults:
                used_up = fault.times is not None and len(fault.requests) >= fault.times
                if not used_up and fault.selects(request):
                    fault.requests.append(request)
                    return fault.status
            self.relayed.append(request)
            return None


@asynccontextmanager
async def gateway_before_keystone(stage: Stage) -> AsyncIterator[Gateway]:
    """Within the block all clients reach Keystone through the gateway. Afterwards Keystone has its port back."""
    here, part = stage.stack, stacks.find(stage.stack, "keystone")
    moved = dataclasses.replace(here, ports={**here.ports, "keystone": _free_port()})
    process = part.process(moved)
    assert process is not None
    async with stage.without("keystone"), KeystoneAPI(moved) as direct:
        processes.start(here, part.name, process)  # under the part's name, so that the next start replaces it
        await until(partial(part.ready, moved), bool)
        gateway = Gateway(direct)
        server = _server(here, moved.ports["keystone"], gateway)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield gateway
        finally:
            await asyncio.to_thread(server.shutdown)
            server.server_close()


def _server(stack: Stack, keystone_port: int, gateway: Gateway) -> ThreadingHTTPServer:
    """Speaks HTTP/1.0, so no connection outlives the gateway."""
    authority = keystone.authority_pair(stack)
    trust = ssl.create_default_context(cafile=str(authority.certificate))

    class Handler(BaseHTTPRequestHandler):
        def handle(self) -> None:
            with suppress(OSError):  # the client or Keystone has closed the connection
                super().handle()

        def do_POST(self) -> None:  # the base class's name
            request = Request(self.command, self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))))
            status = gateway.route(request)
            if status == NO_RESPONSE:
                return
            if status:
                content_type, text = _ANSWERS[status]
                self._respond(status, [("Content-Type", content_type)], text.encode())
                return
            with closing(HTTPSConnection("127.0.0.1", keystone_port, timeout=60, context=trust)) as connection:
                connection.request(request.method, request.path, request.body, dict(self.headers))
                response = connection.getresponse()
                self._respond(response.status, response.getheaders(), response.read())

        do_GET = do_HEAD = do_PUT = do_PATCH = do_DELETE = do_POST

        def _respond(self, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
            self.send_response_only(status)
            for name, value in headers:
                if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                    self.send_header(name, value)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

    pair = issue(authority, authority.certificate.parent, "keystone", LOCAL_NAMES)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.certificate, pair.key)
    server = Server(("127.0.0.1", stack.ports["keystone"]), Handler)
    # The handshake runs in the request's thread, so a silent client blocks no other.
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    return server


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])
