"""Ends the logins of a MariaDBDatabase and closes their connections, for a removal, `revoke` and `rotate --now`.

Connections are closed before the logins end, because a dropped user's connection that has left the schema can no
longer be recognised, and may hold locks. They are closed again afterwards, because programs reconnect.
`confirm_revoked` then asks the MariaDB, because a revocation also succeeds after OpenBao has lost its leases, and
locks the users that are left. `servers` checks and closes on each server of a replicated MariaDB.
"""

import asyncio
import logging
from contextlib import suppress
from enum import Enum
from http import HTTPStatus

from activities.api.planes.openbao import Role
from activities.clients.errors import ClusterError, OpenBaoError, UsersNotRevoked
from activities.clients.openbao.sessions import SessionReader, query_role_name
from activities.kinds.mariadbdatabase import delivery, sql
from activities.kinds.mariadbdatabase.delivery import describe_unconfirmed
from activities.kinds.mariadbdatabase.sql import DatabaseUsers, SchemaName
from activities.kinds.mariadbdatabase.steps.context import (
    DatabaseContext,
)
from activities.kinds.mariadbdatabase.steps.evidence import own_users, update_record
from activities.kinds.mariadbdatabase.steps.openbao import usable_openbao
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from activities.mariadb.database_engine import keystone_namespace_of

_log = logging.getLogger(__name__)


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
            if not ctx.is_cutoff:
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
