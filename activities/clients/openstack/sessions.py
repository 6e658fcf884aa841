"""Shares the admin's token between a worker's steps, and limits what an unresponsive service can cost.

Steps with the same credential share one authentication attempt. If Keystone rejects it, they share that result for an
hour, because repeated attempts would lock the admin out.

The requests to one cloud occupy a quarter of the worker's slots at most. After a service has timed out, only one step
at a time tries it, so the other steps set the other services' quotas without waiting.

keystoneauth1 blocks, so requests use a dedicated thread pool.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Protocol

from activities.api.planes.plane_spec import QuotaUsage
from activities.clients import slots
from activities.clients.errors import CredentialRejected, OpenStackError

REJECTION_SECONDS = 3600.0
_THREADS = 64


@dataclass(frozen=True)
class AdminCredential:
    """A ControlPlane's admin credential. A change of any field permits a new authentication attempt.

    plane           `namespace/name` of the ControlPlane
    ca_pem          the CA certificates for Keystone and the services, or empty for the public CAs
    verified_since  the transition time of `AdminCredentialReady`
    """

    plane: str
    clouds_yaml: str = field(repr=False)
    cloud_name: str
    ca_pem: str
    verified_since: datetime | None


@dataclass(eq=False)
class _Attempt:
    """One authentication attempt. It is reused while it runs, and afterward until `time.monotonic()` is `until`."""

    finished: asyncio.Event = field(default_factory=asyncio.Event)
    until: float = float("inf")
    token: str = field(default="", repr=False)
    failure: str = "the authentication attempt failed unexpectedly"
    task: asyncio.Task[None] | None = None


@dataclass(frozen=True)
class AdminSession:
    """A successful authentication."""

    admin: AdminCredential
    attempt: _Attempt


class OpenStackLogin(Protocol):
    """The part of `OpenStack` that steps receive."""

    async def log_in(self, admin: AdminCredential, deadline: float) -> AdminSession: ...

    async def read_quotas(
        self, session: AdminSession, service: str, url: str, project_id: str, deadline: float
    ) -> Mapping[str, QuotaUsage]: ...


class OpenStack:
    """Reads and sets quotas as a ControlPlane's admin. `deadline` is always a value of `time.monotonic()`."""

    def __init__(self) -> None:
        self._pool = ThreadPoolExecutor(_THREADS, thread_name_prefix="openstack")
        self._attempts: dict[AdminCredential, _Attempt] = {}
        self._timed_out: dict[str, asyncio.Lock] = {}

    async def log_in(self, admin: AdminCredential, deadline: float) -> AdminSession:
        """Returns a session with a new or shared token. Raises `OpenStackError`."""
        now = time.monotonic()
        self._attempts = {credential: attempt for credential, attempt in self._attempts.items() if attempt.until > now}
        attempt = self._attempts.get(admin)
        if attempt is None:
            attempt = self._attempts[admin] = _Attempt()
            # The attempt outlives a step that stops waiting, so that its result is always recorded.
            attempt.task = asyncio.create_task(self._authenticate(admin, attempt))
        if not attempt.finished.is_set():
            async with self._request(admin, "Keystone", deadline):
                await attempt.finished.wait()
        if not attempt.token:
            raise OpenStackError(attempt.failure)
        return AdminSession(admin, attempt)

    async def _authenticate(self, admin: AdminCredential, attempt: _Attempt) -> None:
        def log_in() -> tuple[str, datetime]:
            # Import this module only when it is needed, because most installations set no quotas.
            from activities.clients.openstack import connection

            return connection.log_in(admin.clouds_yaml, admin.cloud_name, admin.ca_pem)

        lifetime = 0.0
        try:
            attempt.token, expires = await slots.in_thread(self._pool, log_in)
            lifetime = (expires - datetime.now(UTC)).total_seconds() / 2
        except CredentialRejected as error:
            attempt.failure = (
                f"{error}. To avoid a lockout, the worker does not log in again until the credential of ControlPlane"
                f" {admin.plane} is updated or becomes Ready again, or an hour has passed"
            )
            lifetime = REJECTION_SECONDS
        except OpenStackError as error:
            attempt.failure = str(error)
        finally:
            attempt.until = time.monotonic() + lifetime
            attempt.finished.set()

    async def set_quotas(
        self, session: AdminSession, service: str, url: str, project_id: str, limits: Mapping[str, int], deadline: float
    ) -> Mapping[str, Any]:
        """Sets a project's limits in one service, and returns all limits that it reports. Raises `OpenStackError`."""
        return await self._send(session, service, url, project_id, deadline, limits)

    async def read_quotas(
        self, session: AdminSession, service: str, url: str, project_id: str, deadline: float
    ) -> Mapping[str, QuotaUsage]:
        """Returns a project's limits in one service, each with its usage. Raises `OpenStackError`."""
        return await self._send(session, service, url, project_id, deadline, None)

    async def _send(
        self,
        session: AdminSession,
        service: str,
        url: str,
        project_id: str,
        deadline: float,
        limits: Mapping[str, int] | None,
    ) -> Mapping[str, Any]:
        turn = self._timed_out.get(url) or asyncio.Lock()
        if turn.locked():
            raise _no_response(url)

        def send() -> Mapping[str, Any]:
            from activities.clients.openstack import connection

            # The socket's timeout is the later one, so that every timeout has the same message.
            seconds = deadline - time.monotonic() + 1
            token = session.attempt.token
            quotas = connection.ProjectQuotas(token, session.admin.ca_pem, service, url, project_id, seconds)
            return connection.get_quotas(quotas) if limits is None else connection.put_quotas(quotas, limits)

        async with turn, self._request(session.admin, url, deadline):
            try:
                reported = await slots.in_thread(self._pool, send)
            except asyncio.CancelledError:
                self._timed_out.setdefault(url, turn)
                raise
            except OpenStackError as error:
                self._timed_out.pop(url, None)
                if error.status == 401:
                    # Keystone may have revoked the token, so the next step gets a new one.
                    session.attempt.until = 0.0
                raise
        self._timed_out.pop(url, None)
        return reported

    @asynccontextmanager
    async def _request(self, admin: AdminCredential, server: str, deadline: float) -> AsyncIterator[None]:
        """Occupies one of the cloud's slots during the block, and stops waiting at the deadline."""
        if deadline <= time.monotonic():
            raise _no_response(server)
        try:
            async with (
                asyncio.timeout(deadline - time.monotonic()),
                slots.use_backend(f"OpenStack of {admin.plane}", _no_response(server)),
            ):
                yield
        except TimeoutError:
            raise _no_response(server) from None


def _no_response(server: str) -> OpenStackError:
    return OpenStackError(f"{server} did not respond in time")
