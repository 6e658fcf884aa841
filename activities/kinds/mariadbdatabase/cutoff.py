"""Drops the SQL users of a MariaDBDatabase for a lockout. The schema stays.

The role in OpenBao and the ExternalSecret are deleted too, so that nothing issues another user. After an undo, the
order makes both again, and External Secrets fetches at once.
"""

from __future__ import annotations

from activities.clients.errors import OpenBaoError
from activities.kinds.mariadbdatabase.context import DatabaseContext, issuer_of, until, values
from activities.kinds.mariadbdatabase.removal import withdraw
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import EXTERNAL_SECRET, SECRET, VAULT_DYNAMIC_SECRET
from workflows.api.lockout import Lockout
from workflows.api.openbao import CLIENT, Bao
from workflows.children.progress import Progress, done, impossible, of_removal, pending
from workflows.children.removal import decide_removal
from workflows.mariadbdatabase import delivery, kind, manifests, removal
from workflows.mariadbdatabase.schema import checking

_WHAT = "database users"


@implements(kind.DROP_USERS)
async def drop_users(shared: StepContext, lockout: Lockout) -> Progress:
    """An undo finishes the work too, but does not wait for a server that is down."""
    ctx = DatabaseContext.of(shared)
    try:
        progress = await _drop_users(ctx)
    except OpenBaoError as error:
        if lockout.undo:
            message = f"They may not have been dropped; end them with `c5c3-orders rotate --now`. OpenBao: {error}"
            return impossible(_WHAT, message)
        return pending(_WHAT, f"OpenBao cannot drop them: {error}")
    return Progress() if lockout.undo and not progress.linger else progress


async def _drop_users(ctx: DatabaseContext) -> Progress:
    assert ctx.guard is not None
    namespace = ctx.plane.namespace
    async with ctx.projection_over({}, may_lack=(EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET)) as projection:
        await projection.list(namespace, (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET))
        could_fetch = bool(projection.seen.of_kind(EXTERNAL_SECRET))
        had_users = bool(projection.seen.children)

        bao = await issuer_of(ctx)
        if bao is None or not await withdraw(ctx, bao, ctx.guard):
            cause = f"OpenBao cannot be reached without the plane's secret store and Secret {namespace}/{CLIENT}."
            return pending(_WHAT, cause) if had_users else Progress()
        if not could_fetch:
            return done(_WHAT, delivery.OPEN_SESSIONS)
        if user := await _user_without_lease(ctx, bao):
            cause = f"OpenBao has no lease for the user {user}. Ask the database's administrator to drop it."
            return impossible(_WHAT, cause)

        removing = await projection.drive(lambda seen: decide_removal((removal.FETCHES,), ctx.marks, ctx.plane, seen))
    await withdraw(ctx, bao, ctx.guard)  # a fetch may have come between the revocation and the role's deletion
    return of_removal(_WHAT, removing, delivery.OPEN_SESSIONS)


async def _user_without_lease(ctx: DatabaseContext, bao: Bao) -> str:
    """The delivered user if it still has its grant, as after a restore of OpenBao."""
    ref, namespace = ctx.inputs.ref, ctx.plane.namespace
    user = values(await ctx.management.get(SECRET, namespace, manifests.credentials_name(ref))).get("username")
    if not user:
        return ""
    client = values(await ctx.management.get(SECRET, namespace, CLIENT))
    role = checking(user, ctx.plane.keystone_namespace)
    async with ctx.openbao.session(bao, client, until(ctx.guard)) as session:
        has_grant = await session.run(manifests.checking_role_name(ref, namespace), role)
    return user.decode(errors="replace") if has_grant else ""
