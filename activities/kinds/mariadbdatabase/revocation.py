"""Ends the SQL users of a MariaDBDatabase, for its removal and for a lockout."""

from __future__ import annotations

from activities.clients.errors import OpenBaoError, UsersStay
from activities.clients.openbao.sessions import Session
from activities.kinds.mariadbdatabase.context import (
    DatabaseContext,
    decoded,
    is_issued,
    read_client,
    reissuing_untrusted_certificate,
    request_deadline,
)
from activities.projection.guard import WriteGuard
from workflows.api.kinds import SECRET
from workflows.api.openbao import Bao
from workflows.mariadbdatabase import manifests, schema


async def remove_role(ctx: DatabaseContext, bao: Bao | None, guard: WriteGuard, seconds: float = 60.0) -> bool:
    """Revokes the leases of the order's role in OpenBao, which drops its SQL users, and then deletes the role.

    Returns False if no login is possible, because the client certificate is gone or OpenBao's address is unknown.
    Raises `UsersStay` if OpenBao cannot reach the MariaDB.
    """
    client = await read_client(ctx)
    if bao is None or not is_issued(client):
        return False
    checking_role = manifests.checking_role_name(ctx.inputs.ref, ctx.inputs.order.plane_namespace)
    try:
        async with (
            reissuing_untrusted_certificate(ctx),
            ctx.openbao.session(bao, client, request_deadline(guard, seconds)) as session,
        ):
            await guard.check()
            await session.revoke(ctx.role_name)
            await guard.check()
            await session.delete_role(ctx.role_name)
            if await session.read_role(checking_role) is not None:  # an interrupted check has left it
                await session.delete_role(checking_role)
    except UsersStay:
        raise
    except OpenBaoError as error:
        text = f'removing OpenBao database role "{ctx.role_name}": {error}'
        raise OpenBaoError(text, error.status, transient=error.transient) from None
    return True


async def has_grant(ctx: DatabaseContext, session: Session, user: bytes, seconds: float | None = None) -> bool:
    """True if the MariaDB reports that this user exists and has a grant on a schema."""
    role_name = manifests.checking_role_name(ctx.inputs.ref, ctx.plane.namespace)
    return await session.run(role_name, schema.checking(user, ctx.plane.keystone_namespace), seconds)


async def has_users(ctx: DatabaseContext, session: Session, schema_name: str, delivered: bytes) -> bool:
    """True if the MariaDB still has the delivered user, or any issued user with a grant on the schema.

    A revocation proves nothing, because it succeeds and drops no user after OpenBao has lost its leases.
    """
    role = schema.without_users(schema_name, delivered, ctx.plane.keystone_namespace)
    if not role["creation_statements"]:
        return False  # neither the schema nor a user is known
    return not await session.run(manifests.checking_role_name(ctx.inputs.ref, ctx.plane.namespace), role)


async def fetched_user(ctx: DatabaseContext) -> bytes:
    """Returns the name of the SQL user that External Secrets has fetched last. It is empty without that Secret."""
    name = manifests.credentials_name(ctx.inputs.ref)
    secret = await ctx.management.get(SECRET, ctx.inputs.order.plane_namespace, name)
    return decoded(secret).get("username", b"")
