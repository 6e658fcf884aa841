"""Questions to a RabbitMQ broker: an AMQP login, and GETs of its management API. Nothing here changes the broker.

No error of this module contains a password.
"""

from __future__ import annotations

import asyncio
import ssl
from base64 import b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import lru_cache
from typing import Any
from urllib.parse import quote

import aiohttp
import amqp
from yarl import URL

from workflows.delivery.address import Address

SECONDS = 3.0


class NoAnswer(Exception):
    """The broker could not be asked, so nothing is known."""


class Refused(Exception):
    """The broker has refused a login, with an AMQP reply code."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(f"{code} {text}")
        self.code = code


@lru_cache(maxsize=16)
def _trusting(authority: str) -> ssl.SSLContext:
    """The system's authorities and this one."""
    context = ssl.create_default_context()
    if authority:
        context.load_verify_locations(cadata=authority)
    return context


async def log_in(to: Address, vhost: str, user: str, password: str, authority: str | None) -> None:
    """Opens the vhost and closes it again, with the client of oslo.messaging. `authority` is None without TLS."""
    tls = {"context": {"cadata": authority or None, "check_hostname": True}, "server_hostname": to.host}
    limits = dict.fromkeys(("connect_timeout", "read_timeout", "write_timeout"), SECONDS)
    connection = amqp.Connection(
        str(to), user, password, virtual_host=vhost, ssl=authority is not None and tls, **limits
    )

    def open_and_close() -> None:
        try:
            connection.connect()
            with suppress(OSError, amqp.AMQPError):
                connection.close()
        finally:
            connection.collect()

    try:
        async with asyncio.timeout(SECONDS):
            await asyncio.to_thread(open_and_close)
    except amqp.AMQPError as error:
        if error.reply_code in (403, 530):
            raise Refused(error.reply_code, str(error.reply_text)) from None
        raise NoAnswer(str(error)) from None
    except (OSError, ValueError) as error:
        raise NoAnswer(getattr(error, "strerror", "") or str(error) or type(error).__name__) from None


class Management:
    """A session with the management API."""

    def __init__(self, session: aiohttp.ClientSession, url: str, tls: ssl.SSLContext | bool) -> None:
        self._session = session
        self._url = url
        self._tls = tls

    async def get(self, *path: str, columns: str) -> Any:
        """The document below /api, or None if the broker has no such object. Raises NoAnswer."""
        url = f"{self._url}/api/{'/'.join(quote(part, safe='') for part in path)}?disable_stats=true&columns={columns}"
        try:
            async with self._session.get(URL(url, encoded=True), ssl=self._tls, allow_redirects=False) as response:
                if response.status not in (200, 404):
                    raise NoAnswer(f"it answers with {response.status}")
                document = await response.json()
        except (aiohttp.ClientError, TimeoutError, ValueError) as error:
            raise NoAnswer(getattr(error, "strerror", "") or type(error).__name__) from None
        if response.status == 200:
            return document
        # A proxy, or a wrong path, answers 404 too.
        if not isinstance(document, dict) or document.get("error") not in ("Object Not Found", "not_found"):
            raise NoAnswer("it answers with a 404 that is not RabbitMQ's")
        return None


@asynccontextmanager
async def management(url: str, user: str, password: str, authority: str) -> AsyncIterator[Management]:
    """Proxy variables are ignored, because the broker is inside the cluster."""
    try:
        tls = await asyncio.to_thread(_trusting, authority) if url.startswith("https:") else True
    except (ssl.SSLError, ValueError):
        raise NoAnswer("its CA certificate is not in PEM format") from None
    headers = {"Authorization": "Basic " + b64encode(f"{user}:{password}".encode()).decode()}
    async with aiohttp.ClientSession(headers=headers, timeout=aiohttp.ClientTimeout(total=SECONDS)) as session:
        yield Management(session, url, tls)
