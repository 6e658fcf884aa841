"""Closes connections on each server of a replicated MariaDB, because KILL does not replicate.

OpenBao has one further connection for each server. Its user could write on a replica, so the statements here only
read and kill. A server has confirmed the end of an order's access if none of the order's users can log in there, and
a closing has followed. The order matters, because programs reconnect to a replica that lags.

A server that fails must not block the revocation or a new credential. So its error is recorded instead of raised,
each request has a short time limit, and the server is not asked again in the same step.
"""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from http import HTTPStatus

from activities.api.planes.openbao import Role
from activities.clients.errors import NoConnection, NotServed, OpenBaoError
from activities.clients.openbao.sessions import SessionReader
from activities.kinds.mariadbdatabase import sql
from activities.kinds.mariadbdatabase.delivery import ServerFault, describe_unconfirmed
from activities.kinds.mariadbdatabase.sql import DatabaseUsers, SchemaName
from activities.kinds.mariadbdatabase.steps.context import (
    DatabaseContext,
)
from activities.kinds.mariadbdatabase.steps.evidence import read_server
from activities.mariadb.database_engine import role_for_server
from activities.mariadb.servers import Server, servers_of

_log = logging.getLogger(__name__)


_REQUEST_SECONDS = 2.0
_MOST_UNANSWERED = 3
"""After this many unresponsive servers, `close` skips the others, because the revocation is waiting for it."""
_PAUSES = (0.0, 0.2, 0.5, 1.0)
"""The pauses before each check of the servers that have not applied the revocation yet."""


class ReplicatedServers:
    """Runs statements on each server in turn. For a MariaDB with a single server, it sends no request."""

    def __init__(self, ctx: DatabaseContext, servers: Sequence[Server] = ()) -> None:
        self._ctx = ctx
        self._servers = servers
        self._faults: dict[Server, ServerFault] = {}

    @classmethod
    async def read(cls, ctx: DatabaseContext) -> ReplicatedServers:
        """Takes the servers from the MariaDB's present spec. Raises `ClusterError`."""
        with suppress(NotServed):
            if mariadb := await read_server(ctx):
                return cls(ctx, servers_of(mariadb["metadata"]["name"], mariadb.get("spec") or {}))
        return cls(ctx)

    @property
    def has_replicas(self) -> bool:
        return bool(self._servers)

    async def close(self, session: SessionReader, db_users: DatabaseUsers) -> None:
        """Closes the users' connections."""
        for server in self._servers:
            if list(self._faults.values()).count(ServerFault.UNANSWERED) >= _MOST_UNANSWERED:
                return
            await self._close_on(server, session, sql.disconnect_script(db_users))

    async def close_leftovers(self, session: SessionReader, schema_name: SchemaName, keystone_namespace: str) -> None:
        """Closes the connections to a dropped schema, on the servers where no schema has its name."""
        disconnect = sql.disconnect_leftovers_script(schema_name, keystone_namespace)
        for server in self._servers:
            await self._close_on(server, session, disconnect)

    async def confirm(self, session: SessionReader, db_users: DatabaseUsers) -> dict[Server, ServerFault]:
        """Returns the servers that have not confirmed, each with the reason."""
        lagging = list(self._servers)
        for pause in _PAUSES:
            checked = list(lagging)
            for server in checked:
                check = sql.check_revoked_script(db_users)
                has_no_logins = await self._run_on(server, session, check, pause / len(checked))
                # Close connections on a lagging server too, because a tenant's lock may be blocking its replication.
                await self._close_on(server, session, sql.disconnect_script(db_users))
                if has_no_logins or server in self._faults:
                    lagging.remove(server)
        faults = self._faults | dict.fromkeys(lagging, ServerFault.LAGS)
        if faults:
            _log.warning(describe_unconfirmed(faults), extra={**self._ctx.log, "schema": db_users.schema})
        return faults

    async def _close_on(self, server: Server, session: SessionReader, disconnect: Role) -> None:
        if not await self._run_on(server, session, disconnect):
            self._faults.setdefault(server, ServerFault.REFUSED)

    async def _run_on(self, server: Server, session: SessionReader, role: Role, pause: float = 0) -> bool:
        """Returns False if the role fails with `TAKEN`, or if the server has a fault. It is then not asked again."""
        if server in self._faults:
            return False
        await asyncio.sleep(pause)
        script = role_for_server(role, server.number)
        try:
            return await self._ctx.writer.run(session, self._ctx.checking_role_name, script, _REQUEST_SECONDS)
        except OpenBaoError as error:
            _log.warning("connections to %s could not be closed: %s", server.pod, error, extra=self._ctx.log)
            self._faults[server] = _fault_of(error)
            return False


def _fault_of(error: OpenBaoError) -> ServerFault:
    if isinstance(error, NoConnection) or error.closed:
        return ServerFault.NOT_SET_UP
    if error.status == HTTPStatus.FORBIDDEN:
        return ServerFault.REFUSED
    return ServerFault.UNANSWERED
