"""Logs in to a RabbitMQ broker over AMQP, and reads its management API. Nothing here changes the broker.

No error of this module contains a password.
"""

import asyncio
import ssl
from base64 import b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import Any
from urllib.parse import quote

import aiohttp
import amqp
from yarl import URL

from activities.api.kubernetes.address import Address

SECONDS = 3.0
_LIST_SECONDS = 30.0
"""The time limit for a list that covers the whole broker, which may have thousands of vhosts."""


class BrokerUnreachable(Exception):
    """The broker could not be asked, so nothing is known."""


class CertificateNotVerified(BrokerUnreachable):
    """The broker's certificate was not accepted, so no password was sent."""


class ClientCertificateRequired(BrokerUnreachable):
    """The broker admits no client without a certificate. This can be recognised only with TLS 1.3."""


class PasswordLoginUnsupported(BrokerUnreachable):
    """The broker offers no mechanism for a login with a password."""


class BrokerLoginRejected(Exception):
    """The broker has refused a login, with an AMQP reply code."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(f"{code} {text}")
        self.code = code


@dataclass(frozen=True)
class TlsVerification:
    """Says how the broker's certificate is verified.

    certificates  the trusted ones, as PEM
    server_name   the name for which the certificate has to be valid; empty for the host that is connected to
    """

    certificates: str = ""
    server_name: str = ""

    @property
    def ascii(self) -> str:
        """Returns the certificates without non-ASCII characters. Comments may have them, and `ssl` refuses them."""
        return self.certificates.encode("ascii", "ignore").decode()


@lru_cache(maxsize=16)
def _build_tls_context(certificates: str) -> ssl.SSLContext:
    """Returns a TLS context that trusts the system's authorities and these certificates, which need not be roots."""
    context = ssl.create_default_context()
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    # Disable strict verification, the default since Python 3.13. It rejects a CA created by plain `openssl req -x509`,
    # which other clients accept.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if certificates:
        context.load_verify_locations(cadata=certificates)
    return context


def _classify_tls_error(error: BaseException) -> BrokerUnreachable | None:
    """Returns `CertificateNotVerified` or `ClientCertificateRequired` if such a TLS failure caused the error."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, ssl.SSLCertVerificationError) and hasattr(cause, "verify_message"):
            return CertificateNotVerified(cause.verify_message.rstrip("."))
        if isinstance(cause, ssl.SSLError) and getattr(cause, "reason", "") == "TLSV13_ALERT_CERTIFICATE_REQUIRED":
            return ClientCertificateRequired("it requires a client certificate")
        cause = cause.__cause__
    return None


async def log_in(address: Address, vhost: str, user: str, password: str, trust: TlsVerification | None) -> None:
    """Checks a password by opening and closing the vhost. Raises `BrokerLoginRejected` or `BrokerUnreachable`.

    It uses the AMQP library of oslo.messaging, so that it behaves like the order's clients. Like them, it trusts the
    system's authorities only if `trust` has no certificates. `trust` is None without TLS.
    """
    tls: dict[str, object] | bool = False
    if trust is not None:
        context = {"cadata": trust.ascii or None, "check_hostname": True}
        tls = {"context": context, "server_hostname": trust.server_name or address.host}
    limits = dict.fromkeys(("connect_timeout", "read_timeout", "write_timeout"), SECONDS)
    connection = amqp.Connection(str(address), user, password, virtual_host=vhost, ssl=tls, **limits)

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
        # These are the AMQP reply codes ACCESS_REFUSED (403) and NOT_ALLOWED (530).
        if error.reply_code in (403, 530):
            raise BrokerLoginRejected(error.reply_code, str(error.reply_text)) from None
        # The AMQP library raises this error itself, without a reply code, so only its text identifies it.
        if "appropriate auth mechanism" in str(error):
            raise PasswordLoginUnsupported(str(error)) from None
        raise BrokerUnreachable(str(error)) from None
    except (OSError, ValueError) as error:
        message = getattr(error, "strerror", "") or str(error) or type(error).__name__
        raise _classify_tls_error(error) or BrokerUnreachable(message) from None


class ManagementClient:
    """Reads documents from RabbitMQ's management API, in one HTTP session."""

    def __init__(self, session: aiohttp.ClientSession, url: str, tls: ssl.SSLContext | bool, name: str | None) -> None:
        self._session = session
        self._url = url
        self._tls = tls
        self._server_name = name

    async def get(self, *path: str, columns: str, seconds: float = SECONDS) -> Any:
        """Returns the document at this path below /api, or None if the broker has no such object.

        Raises `BrokerUnreachable`.
        """
        url = f"{self._url}/api/{'/'.join(quote(part, safe='') for part in path)}?disable_stats=true&columns={columns}"
        try:
            async with self._session.get(
                URL(url, encoded=True),
                ssl=self._tls,
                server_hostname=self._server_name,
                allow_redirects=False,
                timeout=aiohttp.ClientTimeout(total=seconds, sock_connect=SECONDS),
            ) as response:
                if response.status not in (200, 404):
                    raise BrokerUnreachable(f"it returned HTTP {response.status}")
                document = await response.json()
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise _classify_tls_error(error) or BrokerUnreachable(
                getattr(error, "strerror", "") or type(error).__name__
            ) from None
        if response.status == 200:
            return document
        # Check that the 404 is RabbitMQ's own "not found" error, because a proxy or a wrong path also returns 404.
        if not isinstance(document, dict) or document.get("error") not in ("Object Not Found", "not_found"):
            raise BrokerUnreachable("it returned a 404 that is not from RabbitMQ")
        return None

    async def cluster_id(self) -> str:
        """Returns the id that the cluster generated when it was formed, or an empty string.

        Raises `BrokerUnreachable`.
        """
        parameter = await self.get("global-parameters", "internal_cluster_id", columns="value")
        return str(parameter.get("value", "")) if isinstance(parameter, dict) else ""

    async def nodes(self) -> dict[str, bool]:
        """Returns whether each member of the cluster is running, as one node sees it. Raises `BrokerUnreachable`."""
        # This request needs the long timeout of `_list`, because the broker waits for nodes that do not respond.
        return {node["name"]: bool(node["running"]) for node in await self._list("nodes", "name", "running")}

    async def vhosts_tagged(self, tag: str) -> frozenset[str]:
        """Returns the names of the vhosts that have this tag. Raises `BrokerUnreachable`."""
        vhosts = await self._list("vhosts", "name", optional=("tags",))
        return frozenset(vhost["name"] for vhost in vhosts if tag in (vhost.get("tags") or ()))

    async def permissions(self) -> dict[str, set[str]]:
        """Returns the vhosts on which each user has a permission. Raises `BrokerUnreachable`."""
        vhosts: dict[str, set[str]] = {}
        for permission in await self._list("permissions", "user", "vhost"):
            vhosts.setdefault(permission["user"], set()).add(permission["vhost"])
        return vhosts

    async def _list(self, path: str, *columns: str, optional: tuple[str, ...] = ()) -> list[dict[str, Any]]:
        rows = await self.get(path, columns=",".join(columns + optional), seconds=_LIST_SECONDS)
        if isinstance(rows, list) and all(isinstance(row, dict) and row.keys() >= set(columns) for row in rows):
            return rows
        raise BrokerUnreachable("the response is not from RabbitMQ")

    async def has_alarm(self) -> bool:
        """True if a node is short of memory or disk space, so that the broker blocks publishers.

        Raises BrokerUnreachable.
        """
        url = f"{self._url}/api/health/checks/alarms"
        try:
            async with self._session.get(
                url, ssl=self._tls, server_hostname=self._server_name, allow_redirects=False
            ) as response:
                if response.status not in (200, 503):
                    raise BrokerUnreachable(f"it returned HTTP {response.status}")
                document = await response.json()
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise _classify_tls_error(error) or BrokerUnreachable(
                getattr(error, "strerror", "") or type(error).__name__
            ) from None
        # Check that the body is RabbitMQ's health report, because a proxy can also return 503.
        if not isinstance(document, dict) or document.get("status") not in ("ok", "failed"):
            raise BrokerUnreachable("the response is not from RabbitMQ")
        return bool(document["status"] == "failed")


@asynccontextmanager
async def management(url: str, user: str, password: str, trust: TlsVerification) -> AsyncIterator[ManagementClient]:
    """Opens a session with the management API. It ignores proxy variables, because the broker is in the cluster."""
    tls: ssl.SSLContext | bool = True
    server_name = None
    if url.startswith("https:"):
        server_name = trust.server_name or None
        try:
            tls = await asyncio.to_thread(_build_tls_context, trust.ascii)
        except ssl.SSLError, ValueError:
            raise CertificateNotVerified("its CA certificate is not in PEM format") from None
    headers = {"Authorization": "Basic " + b64encode(f"{user}:{password}".encode()).decode()}
    async with aiohttp.ClientSession(headers=headers, timeout=aiohttp.ClientTimeout(total=SECONDS)) as session:
        yield ManagementClient(session, url, tls, server_name)
