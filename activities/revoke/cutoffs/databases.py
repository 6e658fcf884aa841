"""Ends the logins of a MariaDBDatabase for `revoke`, and closes their connections. The schema stays.

The role in OpenBao and the ExternalSecret are deleted too, so that nothing issues another user. After an undo, the
order makes both again, and External Secrets fetches at once.
"""

from activities.api.children.removal import decide_removal
from activities.api.kubernetes.kinds import EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET
from activities.api.planes.openbao import CLIENT
from activities.api.revoke.progress import (
    CutoffProgress,
    access_done,
    access_pending,
    access_unchangeable,
    nothing_to_do,
    progress_from_removal,
)
from activities.api.revoke.request import RevokeRequest
from activities.clients.errors import OpenBaoError
from activities.engine.context import StepContext
from activities.engine.steps import implements
from activities.kinds.mariadbdatabase import kind, manifests, removal, sql
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext
from activities.kinds.mariadbdatabase.steps.evidence import (
    own_users,
    read_own_database,
)
from activities.kinds.mariadbdatabase.steps.openbao import (
    OpenBaoUnusable,
    usable_openbao,
)
from activities.kinds.mariadbdatabase.steps.record import TeardownRecord, read_record
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from activities.kinds.mariadbdatabase.steps.revocation import (
    RevocationResult,
    confirm_revoked,
    confirm_servers,
    remove_role,
)

_WHAT = "database users"


@implements(kind.DROP_USERS)
async def drop_users(step_context: StepContext, revoke_request: RevokeRequest) -> CutoffProgress:
    """Drops or locks the order's SQL users for `revoke`.

    `revoke --undo` finishes that work too. If OpenBao fails then, the undo reports that and does not wait.
    """
    ctx = DatabaseContext.from_context(step_context)
    try:
        progress = await _drop_users(ctx)
    except OpenBaoError as error:
        if revoke_request.undo:
            command = f"c5c3-orders rotate --now {ctx.inputs.ref.workflow_id}"
            message = f"The database users may not have been dropped; revoke them with `{command}`. OpenBao: {error}"
            return access_unchangeable(_WHAT, message)
        return access_pending(_WHAT, f"OpenBao cannot drop the database users: {error}")
    if revoke_request.undo and not progress.linger:
        # No revocation is pending, and the order's next reconciliation restores its access.
        return nothing_to_do()
    return progress


async def _drop_users(ctx: DatabaseContext) -> CutoffProgress:
    namespace = ctx.plane.namespace
    record = await read_record(ctx)
    async with ctx.projection_over({}, optional_kinds=(EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET)) as projection:
        await projection.list(namespace, (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET))
        could_fetch = bool(projection.observed.of_kind(EXTERNAL_SECRET))
        has_children = bool(projection.observed.children)

        try:
            granted = await remove_role(ctx)
        except OpenBaoUnusable:
            return _without_openbao(namespace, record, has_children=has_children)

        database = await read_own_database(ctx)
        schema = manifests.declared_schema(database) if database else granted or (record.schema if record else None)
        db_users = await own_users(ctx, schema, ctx.plane.keystone_namespace)
        servers = await ReplicatedServers.read(ctx)
        async with usable_openbao(ctx) as session:
            end = await confirm_revoked(ctx, session, db_users)
            if end is RevocationResult.LOGINS_LEFT:
                remedy = sql.describe_lock(db_users.schema, db_users.delivered_user)
                return access_unchangeable(
                    _WHAT, f"OpenBao has no lease for some of the database users, so it cannot revoke them. {remedy}."
                )
            remark = await confirm_servers(session, db_users, servers, end)
        if not could_fetch:
            return access_done(_WHAT, remark)
        decision = await projection.drive(
            lambda observed: decide_removal((removal.FETCHES,), ctx.marks, ctx.plane, observed)
        )
    # Revoke again, because a fetch by External Secrets that was in progress may have just created another user.
    await remove_role(ctx)
    return progress_from_removal(_WHAT, decision, remark)


def _without_openbao(namespace: str, record: TeardownRecord | None, *, has_children: bool) -> CutoffProgress:
    """Reports on the order's users while the plane has no login for OpenBao."""
    cause = f"OpenBao cannot be reached without the ControlPlane's secret store and Secret {namespace}/{CLIENT}."
    if has_children:
        return access_pending(_WHAT, cause)
    if record is None:
        return nothing_to_do()
    remedy = sql.describe_lock(record.schema)
    return access_unchangeable(_WHAT, f"The order was deleted without revoking its database users. {cause} {remedy}.")
