"""The HTTP connections to one API server, with one login.

aiohttp is used directly, because importing the official client takes a third of a program's start. The number of
connections has no limit, because each watch holds a connection for minutes.
"""

from __future__ import annotations

import os
import socket
import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

import aiohttp
from yarl import URL

RELOAD_SECONDS = 60.0
"""Interval at which a token file is read again. The kubelet replaces a pod's token before it expires."""


@dataclass(repr=False)
class Transport:
    """Connects on first use.

    server_name    the name in the server's certificate, if it differs from the address
    authorization  the value of the Authorization header
    reload         returns the current value of that header
    """

    server: str
    tls: ssl.SSLContext | None = None
    server_name: str | None = None
    proxy: URL | None = None
    headers: Sequence[tuple[str, str]] = ()
    authorization: str = ""
    reload: Callable[[], str] | None = None
    _loaded_at: float = field(default_factory=time.monotonic, init=False)
    _session: aiohttp.ClientSession | None = field(default=None, init=False)

    async def send(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes | None, limit: aiohttp.ClientTimeout
    ) -> aiohttp.ClientResponse:
        if self._session is None:
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(limit=0, ssl=self.tls or True),
                headers=[("User-Agent", "c5c3-orders"), *self.headers],
            )
        if self.reload and time.monotonic() >= self._loaded_at + RELOAD_SECONDS:
            with suppress(ValueError):  # the file is being replaced, and the previous token may still be valid
                self.authorization, self._loaded_at = self.reload(), time.monotonic()
        if self.authorization:
            headers = {**headers, "Authorization": self.authorization}
        return await self._session.request(
            method, self.server + path, headers=headers, data=body, timeout=limit, proxy=self.proxy,
            server_hostname=self.server_name,
        )  # fmt: skip

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    def explain(self, error: Exception) -> str:
        """The cause of a failed request. aiohttp's own texts contain object addresses and the proxy's password."""
        where = self.server + (f" through the proxy {self.proxy.origin()}" if self.proxy else "")
        match error:
            case aiohttp.ClientHttpProxyError():
                cause = f"the proxy answered {error.status}; list the server in NO_PROXY if it needs no proxy"
            case aiohttp.ClientResponseError():
                cause = "the response is not that of an API server"
            case aiohttp.ClientConnectorCertificateError():
                cause = f"its certificate is not accepted ({getattr(error.certificate_error, 'verify_message', '')})"
            case aiohttp.ClientConnectorError(os_error=ssl.SSLError() | socket.gaierror()):
                cause = str(error.strerror)
            case aiohttp.ClientConnectorError():
                cause = os.strerror(error.errno) if error.errno else "the connection failed"
            case TimeoutError():
                cause = "timed out"
            case _:
                cause = str(error)
        return f"{where}: {cause}"
