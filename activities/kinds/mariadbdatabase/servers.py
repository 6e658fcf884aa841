"""Closes connections on each server of a replicated MariaDB, because KILL does not replicate.

OpenBao has one further connection for each server. Its user could write on a replica, so the statements here only read
and kill. A server has confirmed the end of an order's access if none of the order's users can log in there, and a
closing has followed. The order matters, because programs reconnect to a replica that lags.

A server that fails must not delay the end of the logins, a new login or a deletion. So errors are recorded instead of
raised, and the time for all servers together is limited.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from contextlib import suppress

from activities.clients.errors import NoConnection, NotServed, OpenBaoError
from activities.clients.openbao.sessions import Session
from activities.kinds.mariadbdatabase.context import DatabaseContext, keystone_cluster, mariadb_name
from workflows.api.kinds import MARIADB
from workflows.delivery.database_engine import Role, on_server
from workflows.delivery.mariadb import Server, servers_of
from workflows.mariadbdatabase import users
from workflows.mariadbdatabase.removal import DATABASES
from workflows.mariadbdatabase.servers import Fault, describe_unconfirmed
from workflows.mariadbdatabase.users import Users

_log = logging.getLogger(__name__)

_REQUEST_SECONDS = 2.0
_TOTAL_SECONDS = 7.0
_TOTAL_SECONDS_WITHOUT_PLANE = 3.0
"""Without the plane, the whole session with OpenBao has only five seconds."""
_PAUSES = (0.0, 0.2, 0.5, 1.0)
"""The pauses before each check of the servers that have not applied the revocation yet."""


class Servers:
    """Runs statements on each server in turn. For a MariaDB with a single server, it sends no request."""

    def __init__(self, ctx: DatabaseContext, servers: Sequence[Server] = ()) -> None:
        self._ctx = ctx
        self._servers = servers
        self._faults: dict[Server, Fault] = {}
        self._seconds_left = _TOTAL_SECONDS_WITHOUT_PLANE if ctx.plane_is_gone else _TOTAL_SECONDS

    @classmethod
    async def read(cls, ctx: DatabaseContext) -> Servers:
        """Takes the servers from the MariaDB's present spec. Raises `ClusterError`."""
        name = await mariadb_name(ctx)
        mariadb = None
        if name:
            with suppress(NotServed):
                mariadb = await ctx.read_once(await keystone_cluster(ctx), MARIADB, ctx.namespace_of(DATABASES), name)
        if mariadb is None or mariadb["metadata"].get("deletionTimestamp"):
            return cls(ctx)  # the connections go with their servers
        return cls(ctx, servers_of(name, mariadb.get("spec") or {}))

    @property
    def are_several(self) -> bool:
        return bool(self._servers)

    async def close(self, session: Session, own: Users) -> None:
        for server in self._servers:
            await self._close_on(server, session, users.closing(own))

    async def close_leftovers(self, session: Session, schema_name: str, keystone_namespace: str) -> None:
        """Closes the connections to a dropped schema, on the servers where no schema has its name."""
        for server in self._servers:
            await self._close_on(server, session, users.closing_leftovers(schema_name, keystone_namespace))

    async def confirm(self, session: Session, own: Users) -> str:
        """Returns a remark that names the servers that have not confirmed. It is empty if all have."""
        lagging = list(self._servers)
        for pause in _PAUSES:
            if not lagging:
                break
            await asyncio.sleep(pause)
            for server in list(lagging):
                has_no_logins = await self._run_on(server, session, users.without_logins(own))
                # A lagging server is closed too, because a tenant's lock may be what holds it up.
                await self._close_on(server, session, users.closing(own))
                if has_no_logins or server in self._faults:
                    lagging.remove(server)
        remark = describe_unconfirmed(self._faults | dict.fromkeys(lagging, Fault.LAGS))
        if remark:
            _log.warning(remark, extra={**self._ctx.log, "schema": own.schema})
        return remark

    async def _close_on(self, server: Server, session: Session, closing: Role) -> None:
        if not await self._run_on(server, session, closing):
            self._faults.setdefault(server, Fault.REFUSED)

    async def _run_on(self, server: Server, session: Session, role: Role) -> bool:
        """Returns False if the role fails with `TAKEN`, or if the server has a fault. It is then not asked again."""
        if self._seconds_left <= 0:
            self._faults.setdefault(server, Fault.UNANSWERED)
        if server in self._faults:
            return False
        seconds = min(_REQUEST_SECONDS, self._seconds_left)
        begun = time.monotonic()
        try:
            return await session.run(self._ctx.checking_role_name, on_server(role, server.number), seconds)
        except OpenBaoError as error:
            _log.warning("connections to %s could not be closed: %s", server.pod, error, extra=self._ctx.log)
            is_not_set_up = isinstance(error, NoConnection) or error.closed
            self._faults[server] = Fault.NOT_SET_UP if is_not_set_up else Fault.UNANSWERED
            return False
        finally:
            self._seconds_left -= time.monotonic() - begun
