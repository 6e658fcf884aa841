"""OpenBao's database roles and their leases. Each session logs in once and always revokes its token at the end.

hvac blocks, so sessions use a dedicated thread pool.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from activities.api.planes.openbao import ENGINE, TAKEN, OpenBaoAddress, ReadOnlyScript, creds_path
from activities.clients import slots, text_files
from activities.clients.errors import OpenBaoError, UsersNotRevoked

if TYPE_CHECKING:
    from activities.clients.openbao.connection import Body, OpenBaoConnection

TOKEN_FILE = Path("/var/run/secrets/kubernetes.io/serviceaccount/token")
"""Where a pod finds its ServiceAccount's token. The kubelet replaces it, so it is read for each login."""

_SECONDS = 30.0
_THREADS = 16


class SessionReader(Protocol):
    """The part of a `Session` that steps receive. It changes neither an order's role nor anything in MariaDB."""

    async def read_role(self, name: str) -> Body | None: ...

    async def query(self, owner: str, script: ReadOnlyScript, seconds: float | None = None) -> bool: ...


class OpenBao:
    """Opens sessions. `seconds` is the longest that OpenBao may take to answer."""

    def __init__(self, token_file: Path = TOKEN_FILE, *, seconds: float = _SECONDS) -> None:
        self._token_file = token_file
        self._seconds = seconds
        self._pool = ThreadPoolExecutor(_THREADS, thread_name_prefix="openbao")

    @asynccontextmanager
    async def session(
        self,
        address: OpenBaoAddress,
        tls_data: Mapping[str, bytes],
        until: Callable[[], float],
        seconds: float | None = None,
    ) -> AsyncIterator[SessionReader]:
        """Opens a logged-in session.

        tls_data  the data of a TLS Secret
        until     returns the monotonic deadline of all requests
        seconds   a shorter time limit for each request
        """
        limit = min(seconds or self._seconds, self._seconds)
        busy = OpenBaoError(
            f"OpenBao did not respond in time, and other orders are already waiting for it ({address.server})"
        )
        async with slots.use_backend(address.server, busy):
            opening = slots.in_thread(self._pool, lambda: self._open(address, dict(tls_data), until, limit))
            try:
                connection = await asyncio.shield(opening)
            except asyncio.CancelledError:
                opening.add_done_callback(self._close_abandoned_connection)
                raise
            try:
                yield Session(connection, self._pool)
            finally:
                await asyncio.shield(slots.in_thread(self._pool, connection.close))

    def _open(
        self, address: OpenBaoAddress, tls_data: Mapping[str, bytes], until: Callable[[], float], seconds: float
    ) -> OpenBaoConnection:
        # Import this module only when it is needed, because it loads hvac, which is slow to import.
        from activities.clients.openbao.connection import OpenBaoConnection, build_tls_context

        try:
            jwt = text_files.token(text_files.read(self._token_file))
        except (OSError, text_files.UnreadableContent) as error:
            cause = f"cannot be read: {error.strerror}" if isinstance(error, OSError) else error
            text = f"the ServiceAccount token {self._token_file} {cause}"
            if isinstance(error, FileNotFoundError):
                text += (
                    ". Outside a pod, set C5C3_SERVICE_ACCOUNT_TOKEN_FILE to a file that contains a token for the"
                    " operator's ServiceAccount"
                )
            raise OpenBaoError(text, transient=False) from None
        connection = OpenBaoConnection(address, build_tls_context(tls_data), jwt, seconds, until)
        try:
            connection.login(address.mount)
        except BaseException:
            connection.close()
            raise
        return connection

    def _close_abandoned_connection(self, opening: asyncio.Future[OpenBaoConnection]) -> None:
        """Revokes a login that succeeded after its caller was cancelled."""
        if not opening.cancelled() and opening.exception() is None:
            self._pool.submit(opening.result().close)


class Session:
    """Reads, writes and deletes the database roles of orders, and revokes their leases."""

    def __init__(self, connection: OpenBaoConnection, pool: ThreadPoolExecutor) -> None:
        self._connection = connection
        self._pool = pool

    async def read_role(self, name: str) -> Body | None:
        """Returns the role as OpenBao stores it, or None if it does not exist."""
        response = await self._run(lambda: self._connection.request("GET", _role_path(name), missing_ok=True))
        if response is None:
            return None
        return dict(response.get("data") or {})

    async def write_role(self, name: str, role: Body) -> None:
        await self._run(lambda: self._connection.request("POST", _role_path(name), role))

    async def revoke(self, name: str) -> None:
        """Revokes the role's leases synchronously, so that its users are gone before the role is deleted."""
        path = f"sys/leases/revoke-prefix/{creds_path(name)}"
        try:
            await self._run(lambda: self._connection.request("POST", path, {"sync": True}, missing_ok=True))
        except OpenBaoError as error:
            # OpenBao returns 400 if it cannot drop a user in the database.
            if error.status != 400:
                raise
            raise UsersNotRevoked(str(error), error.status, transient=True) from None

    async def delete_role(self, name: str) -> None:
        """Deletes the role if it exists."""
        await self._run(lambda: self._connection.request("DELETE", _role_path(name), missing_ok=True))

    async def run(self, name: str, role: Body, seconds: float | None = None) -> bool:
        """Runs SQL on the MariaDB through a temporary role. Returns False if a statement fails with `TAKEN`.

        seconds  the time limit for the MariaDB, to which OpenBao's own latency is added
        """
        started_at = time.monotonic()
        await self.write_role(name, role)
        if seconds is not None:
            seconds += time.monotonic() - started_at
        try:
            await self._run(lambda: self._connection.request("GET", creds_path(name), seconds=seconds))
        except OpenBaoError as error:
            try:
                await self.delete_role(name)
            except OpenBaoError as cleanup_error:
                # Sealing cancels a running request with HTTP 500, so only the cleanup shows that outage. Any other
                # failure of the cleanup must not hide the original error.
                if cleanup_error.is_outage:
                    raise cleanup_error from None
            if error.sql == TAKEN:
                return False
            raise
        await self.delete_role(name)
        return True

    async def query(self, owner: str, script: ReadOnlyScript, seconds: float | None = None) -> bool:
        """Like `run`, for SQL that changes nothing. A read-only check may call it, because the role is temporary.

        owner  the start of that role's name. It gets a suffix, so that a query can never overwrite another role
        """
        return await self.run(query_role_name(owner), script, seconds)

    async def _run[Answer](self, send_request: Callable[[], Answer]) -> Answer:
        asking = slots.in_thread(self._pool, send_request)
        try:
            return await asyncio.shield(asking)
        finally:
            # Wait even when cancelled, so that the token is not revoked while a request uses it.
            await asyncio.wait([asking])


def query_role_name(owner: str) -> str:
    return f"{owner}-query"


def _role_path(name: str) -> str:
    return f"{ENGINE}/roles/{name}"
