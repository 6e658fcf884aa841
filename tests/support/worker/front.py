"""A proxy that adds TLS, client certificates and API keys to a real Temporal server.

It forwards calls unchanged and records their credentials as Temporal Cloud's frontend would read them.
"""

import contextlib
import select
import socket
import ssl
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field

import grpc
import grpc.aio

from deploy.local.authority import Pair
from tests.support.worker.program import free_port


@dataclass
class Front(grpc.GenericRpcHandler):
    """The proxy.

    serving   the server certificate
    accepts   the CA of required client certificates, or None
    api_key   the key that each call must carry, or None
    """

    target: str
    serving: Pair
    accepts: Pair | None = None
    api_key: str | None = None
    port: int = field(default_factory=free_port)
    shown: list[str] = field(default_factory=list)
    """The `authorization` of each call, newest last."""

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler[bytes, bytes]:
        method = handler_call_details.method
        metadata = tuple(
            (name, value)
            for name, value in handler_call_details.invocation_metadata
            if not name.startswith(("grpc-", ":")) and name not in ("user-agent", "authorization", "content-type", "te")
        )
        shown = dict(handler_call_details.invocation_metadata).get("authorization", "")

        async def call(request: bytes, context: grpc.aio.ServicerContext[bytes, bytes]) -> bytes:
            self.shown.append(str(shown))
            if self.api_key and shown != f"Bearer {self.api_key}":
                await context.abort(grpc.StatusCode.UNAUTHENTICATED, "Request unauthorized.")
            try:
                behind: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = self._channel.unary_unary(method)
                return await behind(request, metadata=metadata, timeout=context.time_remaining())
            except grpc.aio.AioRpcError as error:
                context.set_trailing_metadata(tuple(error.trailing_metadata()))
                await context.abort(error.code(), error.details() or "")
                raise

        return grpc.unary_unary_rpc_method_handler(call)

    @asynccontextmanager
    async def up(self) -> AsyncIterator[Front]:
        server = grpc.aio.server()
        server.add_generic_rpc_handlers((self,))
        pair = [(self.serving.key.read_bytes(), self.serving.certificate.read_bytes())]
        accepts = self.accepts.certificate.read_bytes() if self.accepts else None
        credentials = grpc.ssl_server_credentials(pair, accepts, require_client_auth=self.accepts is not None)
        server.add_secure_port(self.address, credentials)
        async with grpc.aio.insecure_channel(self.target) as self._channel:
            await server.start()
            try:
                yield self
            finally:
                await server.stop(0)


@contextmanager
def picky(serving: Pair, accepts: Pair) -> Iterator[str]:
    """A server that reports why it refuses a client certificate. Temporal does this, Python's gRPC does not."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(serving.certificate, serving.key)
    context.load_verify_locations(accepts.certificate)
    context.verify_mode = ssl.CERT_REQUIRED
    context.set_alpn_protocols(["h2"])

    def refuse(connection: socket.socket) -> None:
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = context.wrap_bio(incoming, outgoing, server_side=True)
        with connection, contextlib.suppress(OSError):
            while received := connection.recv(65536):
                incoming.write(received)
                try:
                    tls.do_handshake()
                except ssl.SSLWantReadError:
                    pass
                except ssl.SSLError:
                    # The SDK reports an alert only to a request in flight, so wait until the client has sent its own.
                    while select.select([connection], [], [], 0.2)[0] and connection.recv(65536):
                        pass
                connection.sendall(outgoing.read())

    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=refuse, args=(listening.accept()[0],), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listening:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listening.getsockname()[1]}"
