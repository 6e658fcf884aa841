"""Revokes the users of a MariaDBDatabase and closes their connections, for a teardown, a lockout and `rotate --now`."""

import asyncio
import logging
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from enum import Enum
from functools import partial
from http import HTTPStatus

from activities.api.kinds import SECRET, VAULT_DYNAMIC_SECRET
from activities.api.openbao import CLIENT, OpenBaoAddress, Role, VaultProvider
from activities.api.secret import decode_secret_data
from activities.clients.errors import ClusterError, NoConnection, NotServed, OpenBaoError, UsersNotRevoked
from activities.clients.openbao.sessions import SessionReader, query_role_name
from activities.clients.openbao.stores import UnsupportedProvider, openbao_address_in_store, openbao_address_or_default
from activities.delivery.database_engine import keystone_namespace_of, role_for_server
from activities.delivery.mariadb import Server, servers_of
from activities.kinds.mariadbdatabase import delivery, manifests, sql
from activities.kinds.mariadbdatabase.delivery import ServerFault, describe_unconfirmed
from activities.kinds.mariadbdatabase.sql import DatabaseUsers, SchemaName
from activities.kinds.mariadbdatabase.steps.context import (
    DatabaseContext,
    is_issued,
    open_session,
    reissuing_untrusted_certificate,
)
from activities.kinds.mariadbdatabase.steps.evidence import own_users, read_record, read_server, update_record

_log = logging.getLogger(__name__)


# -- logging in to OpenBao ---------------------------------------------------------------------------------------------
# Decides whether a teardown or a lockout can use OpenBao, and logs in.
#
# It needs OpenBao's address and the ControlPlane's client certificate. If the ControlPlane is gone, no later
# reconciliation follows, so a failed request also counts as unusable instead of blocking the deletion.

_DEFAULT_STORE = {"kind": "ClusterSecretStore", "name": "openbao-cluster-store"}
"""The store that CobaltCore uses when the ControlPlane is gone."""


class OpenBaoUnusable(Exception):
    """The work has to continue without OpenBao."""

    def __init__(self, cause: str, *, may_pass: bool = False) -> None:
        super().__init__(cause)
        self.may_pass = may_pass


@asynccontextmanager
async def usable_openbao(ctx: DatabaseContext) -> AsyncIterator[SessionReader]:
    """Logs in to OpenBao, or raises `OpenBaoUnusable`."""
    # This also extends the deadline, which an earlier session may have used up.
    await ctx.writer.check()
    client = await require_certificate(ctx)
    address = await _find_address(ctx)
    if address is None:
        raise OpenBaoUnusable("no secret store provides OpenBao's address")
    try:
        async with reissuing_untrusted_certificate(ctx), open_session(ctx, address, client) as session:
            yield session
    except OpenBaoError as error:
        if not ctx.plane_is_gone:
            raise
        raise OpenBaoUnusable(f"a request to OpenBao failed: {error}") from None


async def read_ahead(ctx: DatabaseContext) -> None:
    """Reads in one round trip what a revocation needs from the management cluster. A later read raises any error."""
    namespace, name = ctx.inputs.order.plane_namespace, manifests.credentials_name(ctx.inputs.ref)
    objects = ((SECRET, CLIENT), (SECRET, name), (VAULT_DYNAMIC_SECRET, name))
    reads = (ctx.read_once(ctx.management, kind, namespace, name) for kind, name in objects)
    await asyncio.gather(*reads, read_record(ctx), _find_address(ctx), return_exceptions=True)


async def require_certificate(ctx: DatabaseContext) -> dict[str, bytes]:
    """Returns the data of the client certificate's Secret. Raises `OpenBaoUnusable`."""
    client = decode_secret_data(await ctx.read_once(ctx.management, SECRET, ctx.inputs.order.plane_namespace, CLIENT))
    if not is_issued(client):
        raise OpenBaoUnusable("the OpenBao client certificate is gone", may_pass=True)
    return client


async def _find_address(ctx: DatabaseContext) -> OpenBaoAddress | None:
    """Returns the address of the OpenBao that has issued the order's credentials.

    The ControlPlane's store has it, or else the order's generator. Returns None if the order has no generator and the
    store uses another provider, or if External Secrets is neither installed nor needed.
    """
    namespace = ctx.inputs.order.plane_namespace
    store_ref = ctx.inputs.plane.store_ref if ctx.inputs.plane else _DEFAULT_STORE
    get = partial(ctx.read_once, ctx.management)
    try:
        if ctx.inputs.plane is not None:
            with suppress(UnsupportedProvider):
                if address := await openbao_address_in_store(get, store_ref, namespace):
                    return address
        name = manifests.credentials_name(ctx.inputs.ref)
        if generator := await get(VAULT_DYNAMIC_SECRET, namespace, name):
            return OpenBaoAddress.from_provider(VaultProvider.model_validate(generator["spec"]["provider"]))
        return await openbao_address_or_default(get, store_ref, namespace)
    except UnsupportedProvider:
        return None
    except NotServed:
        if ctx.needs_operators:
            raise
        return None


# -- replicas ----------------------------------------------------------------------------------------------------------
# Closes connections on each server of a replicated MariaDB, because KILL does not replicate.
#
# OpenBao has one further connection for each server. Its user could write on a replica, so the statements here only
# read and kill. A server has confirmed the end of an order's access if none of the order's users can log in there, and
# a closing has followed. The order matters, because programs reconnect to a replica that lags.
#
# A server that fails must not block the revocation or a new credential. So its error is recorded instead of raised,
# each request has a short time limit, and the server is not asked again in the same step.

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


# -- revocation --------------------------------------------------------------------------------------------------------
# Ends the logins of a MariaDBDatabase and closes their connections, for a removal, a lockout and `rotate --now`.
#
# Connections are closed before the logins end, because a dropped user's connection that has left the schema can no
# longer be recognised, and may hold locks. They are closed again afterwards, because programs reconnect.
# `confirm_revoked` then asks the MariaDB, because a revocation also succeeds after OpenBao has lost its leases, and
# locks the users that are left. `servers` checks and closes on each server of a replicated MariaDB.

_CLOSING_SECONDS = 3.0
"""The time limit of a closing whose failure is only logged. It leaves time for the revocation."""


class RevocationResult(Enum):
    """The MariaDB's answer after a revocation."""

    CONFIRMED = "no user can log in, and their connections are closed"
    LOGINS_LEFT = "users that have no lease and that must not be locked can still log in"
    UNCONFIRMED = "OpenBao or the MariaDB refuses the statements, so connections may stay"


async def remove_role(ctx: DatabaseContext) -> SchemaName | None:
    """Revokes the leases of the order's role, closes their connections, and deletes the role. Returns its schema.

    Raises `OpenBaoUnusable`, or `UsersNotRevoked` if OpenBao cannot reach the MariaDB.
    """
    try:
        async with usable_openbao(ctx) as session:
            granted = await _revoke_role(ctx, session)
            if not ctx.is_lockout:
                # A teardown still needs the schema after the role is gone.
                await update_record(ctx, granted=granted)
            await ctx.writer.delete_role(session, ctx.role_name)
            # Also delete the temporary roles that an interrupted step may have left. That is safe after the deadline,
            # because every use of such a role writes it first.
            for name in (ctx.checking_role_name, query_role_name(ctx.role_name)):
                if await session.read_role(name) is not None:
                    await ctx.writer.unguarded.delete_role(session, name)
    except UsersNotRevoked:
        raise
    except OpenBaoError as error:
        text = f'removing OpenBao database role "{ctx.role_name}": {error}'
        raise OpenBaoError(text, error.status, transient=error.transient) from None
    return granted


async def _revoke_role(ctx: DatabaseContext, session: SessionReader) -> SchemaName | None:
    """Takes schema and server from the role, because the order, the plane or Keystone's cluster may be gone."""
    stored = await session.read_role(ctx.role_name)
    if stored is None:
        # Revoke the leases even though the role is gone, because OpenBao keeps them when a role is deleted.
        await ctx.writer.revoke(session, ctx.role_name)
        return None
    schema_name = sql.granted_schema(stored)
    if schema_name and stored.get("revocation_statements") != sql.revoke_user_sql(schema_name):
        # Update a role from an earlier release, whose statements would drop users that are the DEFINER of a database
        # object. OpenBao keeps the fields that this write omits.
        await ctx.writer.write_role(session, ctx.role_name, {"revocation_statements": sql.revoke_user_sql(schema_name)})
    db_users = await own_users(ctx, schema_name, keystone_namespace_of(stored))
    servers = ReplicatedServers(ctx)
    # Continue without the list of servers if their cluster is unreachable, because that must not block the revocation.
    # The confirmation reads the list again later.
    with suppress(ClusterError, TimeoutError):
        servers = await asyncio.wait_for(ReplicatedServers.read(ctx), _CLOSING_SECONDS)
    await close_and_revoke(ctx, session, db_users, servers)
    await _try_close_connections(ctx, session, db_users, servers)
    return schema_name


async def close_and_revoke(
    ctx: DatabaseContext, session: SessionReader, db_users: DatabaseUsers, servers: ReplicatedServers
) -> None:
    """Closes the users' connections, and then revokes the leases of the order's role."""
    await _try_close_connections(ctx, session, db_users, servers)
    await ctx.writer.revoke(session, ctx.role_name)


async def _try_close_connections(
    ctx: DatabaseContext,
    session: SessionReader,
    db_users: DatabaseUsers,
    servers: ReplicatedServers,
) -> None:
    """Closes the users' connections. A failure is only logged, because it must not keep the logins from ending."""
    if not db_users.are_known:
        return
    try:
        disconnect = sql.disconnect_script(db_users)
        if not await ctx.writer.run(session, ctx.checking_role_name, disconnect, _CLOSING_SECONDS):
            _log.info("MariaDB denied the request to close connections", extra=ctx.log)
    except OpenBaoError as error:
        _log.info("connections to MariaDB could not be closed: %s", error, extra=ctx.log)
    await servers.close(session, db_users)


async def confirm_revoked(
    ctx: DatabaseContext, session: SessionReader, db_users: DatabaseUsers, *, drop_locked: bool = False
) -> RevocationResult:
    """Locks the issued users that a revocation has missed, checks that none can log in, and closes their connections.

    drop_locked  also drops the locked users that define nothing
    """
    if not db_users.are_known:
        return RevocationResult.CONFIRMED

    async def run(role: Role) -> bool:
        return await ctx.writer.run(session, ctx.checking_role_name, role)

    try:
        has_no_logins = await run(sql.check_revoked_script(db_users))
        if not has_no_logins:
            # Revoke again, because External Secrets may have fetched a new user just after the first revocation.
            await ctx.writer.revoke(session, ctx.role_name)
            if db_users.schema:
                await run(sql.lock_script(db_users.schema, db_users.keystone_namespace))
            has_no_logins = await run(sql.check_revoked_script(db_users))
        if not has_no_logins:
            return RevocationResult.LOGINS_LEFT
        if await run(sql.disconnect_script(db_users, drop_locked=drop_locked)):
            return RevocationResult.CONFIRMED
        cause = "MariaDB denied the request. OpenBao's database user needs the privileges PROCESS and CONNECTION ADMIN"
    except OpenBaoError as error:
        if not is_sql_forbidden(error):
            raise
        cause = f"The operator also could not verify that the schema's users were revoked. {error}"
    _log.warning("connections to schema %r may stay open. %s", db_users.schema, cause, extra=ctx.log)
    return RevocationResult.UNCONFIRMED


async def confirm_servers(
    session: SessionReader, db_users: DatabaseUsers, servers: ReplicatedServers, end: RevocationResult
) -> str:
    """Follows `confirm_revoked` on each server. Returns a remark for the user if connections may stay anywhere."""
    if db_users.are_known and (faults := await servers.confirm(session, db_users)):
        return describe_unconfirmed(faults)
    return delivery.OPEN_CONNECTIONS if end is RevocationResult.UNCONFIRMED else ""


def is_sql_forbidden(error: OpenBaoError) -> bool:
    """True if OpenBao runs no statements for the product, as with CobaltCore's policy or onboarding."""
    return error.closed or error.status == HTTPStatus.FORBIDDEN
