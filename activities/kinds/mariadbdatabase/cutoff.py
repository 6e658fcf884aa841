"""Drops the SQL users of a MariaDBDatabase for a lockout. The schema stays.

The role in OpenBao and the ExternalSecret are deleted too, so that nothing issues another user. After an undo, the
order makes both again, and External Secrets fetches at once.
"""

from __future__ import annotations

from activities.clients.errors import OpenBaoError
from activities.kinds.mariadbdatabase.context import (
    DatabaseContext,
    decoded,
    find_openbao,
    read_client,
    request_deadline,
)
from activities.kinds.mariadbdatabase.revocation import has_grant, remove_role
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import EXTERNAL_SECRET, SECRET, VAULT_DYNAMIC_SECRET
from workflows.api.lockout import Lockout
from workflows.api.openbao import CLIENT, Bao
from workflows.children.progress import Progress, done, impossible, of_removal, pending
from workflows.children.removal import decide_removal
from workflows.mariadbdatabase import delivery, kind, manifests, removal

_WHAT = "database users"


@implements(kind.DROP_USERS)
async def drop_users(shared: StepContext, lockout: Lockout) -> Progress:
    """Drops the order's SQL users for a lockout.

    `revoke --undo` finishes that work too. If OpenBao fails then, the undo reports that and does not wait.
    """
    ctx = DatabaseContext.of(shared)
    try:
        progress = await _drop_users(ctx)
    except OpenBaoError as error:
        if lockout.undo:
            message = f"They may not have been dropped; end them with `c5c3-orders rotate --now`. OpenBao: {error}"
            return impossible(_WHAT, message)
        return pending(_WHAT, f"OpenBao cannot drop them: {error}")
    if lockout.undo and not progress.linger:
        return Progress()  # nothing is pending, and the order gives the access back by itself
    return progress


async def _drop_users(ctx: DatabaseContext) -> Progress:
    assert ctx.guard is not None
    namespace = ctx.plane.namespace
    async with ctx.projection_over({}, may_lack=(EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET)) as projection:
        await projection.list(namespace, (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET))
        could_fetch = bool(projection.seen.of_kind(EXTERNAL_SECRET))
        had_users = bool(projection.seen.children)

        bao = await find_openbao(ctx)
        if bao is None or not await remove_role(ctx, bao, ctx.guard):
            if not had_users:
                return Progress()
            cause = f"OpenBao cannot be reached without the plane's secret store and Secret {namespace}/{CLIENT}."
            return pending(_WHAT, cause)
        if not could_fetch:
            return done(_WHAT, delivery.OPEN_SESSIONS)
        if user := await _user_without_lease(ctx, bao):
            cause = f"OpenBao has no lease for the user {user}. Ask the database's administrator to drop it."
            return impossible(_WHAT, cause)

        removing = await projection.drive(lambda seen: decide_removal((removal.FETCHES,), ctx.marks, ctx.plane, seen))
    await remove_role(ctx, bao, ctx.guard)  # a fetch may have come between the revocation and the role's deletion
    return of_removal(_WHAT, removing, delivery.OPEN_SESSIONS)


async def _user_without_lease(ctx: DatabaseContext, bao: Bao) -> str:
    """Returns the delivered user if it has survived the revocation, as after a restore of OpenBao. Otherwise empty."""
    secret = await ctx.management.get(SECRET, ctx.plane.namespace, manifests.credentials_name(ctx.inputs.ref))
    user = decoded(secret).get("username")
    if not user:
        return ""
    async with ctx.openbao.session(bao, await read_client(ctx), request_deadline(ctx.guard)) as session:
        has_access = await has_grant(ctx, session, user)
    return user.decode(errors="replace") if has_access else ""
