"""The stages that remove a MariaDBDatabase, in their order. `workflows.mariadbdatabase.removal` makes the decisions.

Only the first stage keeps the others from starting, because the access has to end before anything is deleted. The later
stages do not wait for each other, so a controller that is down delays only its own children.

If the plane is gone, there is no second chance. OpenBao then gets a short time limit, and its errors are only logged.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace

from activities.clients.errors import ClusterError, NotServed, OpenBaoError, UsersStay
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import BadKubeconfig, Unregistered
from activities.kinds.mariadbdatabase.context import DatabaseContext, find_openbao, is_issued, read_client
from activities.kinds.mariadbdatabase.revocation import remove_role
from activities.kinds.mariadbdatabase.schema import LeavingSchema, drop_schema, find_schema, settle_claim
from activities.projection.guard import WriteGuard
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.functions import implements
from activities.step.removal import release_claims
from workflows.api.kinds import DATABASE, MARIADB, SECRET, Kind
from workflows.api.openbao import Bao
from workflows.children.declared import Children
from workflows.children.removal import Removing, decide_removal
from workflows.mariadbdatabase import kind, manifests, removal, schema
from workflows.mariadbdatabase.removal import DATABASES, FETCHES, GENERATORS, Fate
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.observed import Seen, child_of

_log = logging.getLogger(__name__)

_SECONDS = 60.0
_SECONDS_WITHOUT_PLANE = 5.0
"""The time limit of a session with OpenBao if the plane is gone. It leaves time for the deletes."""


@implements(kind.REVOKE_USERS)
async def revoke_users(shared: StepContext) -> Removing:
    ctx = DatabaseContext.of(shared)
    if ctx.guard is None:
        return Removing()  # a poll does not log in to OpenBao. The later stages show that work is left
    try:
        await _revoke(ctx, ctx.guard, await _find_openbao(ctx))
    except UsersStay as error:
        _log.warning("the deletion waits: %s", error, extra=ctx.log)
        return Removing(left=(removal.describe_unrevoked(ctx.role_name),))
    return Removing()


@implements(kind.STOP_FETCHING)
async def stop_fetching(shared: StepContext) -> Removing:
    return await _delete(DatabaseContext.of(shared), FETCHES)


@implements(kind.REMOVE_SCHEMA)
async def remove_schema(shared: StepContext) -> Removing:
    ctx = DatabaseContext.of(shared)
    keystone = await _keystone_cluster(ctx)
    async with ctx.projection_over({DATABASE: keystone}, may_lack=_kinds_that_may_lack(ctx)) as projection:
        await side_by_side(
            *(projection.follow(children.resource, ctx.namespace_of(children)) for children in _with_schema(ctx))
        )
        if ctx.guard is None:
            # A poll does not read the claim. The fate decides only on the Database's policy, which is written already.
            removing = await projection.drive(lambda seen: _decide(ctx, seen, Fate.UNKEYED))
        else:
            removing = await _remove_schema(ctx, ctx.guard, keystone, projection)
    causes = await _unready_server(ctx, keystone, projection.seen)
    return replace(removing, left=(*removing.left, *causes), blocks=False)


@implements(kind.DELETE_LEFTOVERS)
async def delete_leftovers(shared: StepContext) -> Removing:
    ctx = DatabaseContext.of(shared)
    if ctx.guard is None:
        return Removing()
    if ctx.plane_is_gone:
        await _delete(ctx, GENERATORS)

    # A restore drops the owner of the Secret that External Secrets has written, so no garbage collector deletes it.
    namespace = ctx.inputs.order.plane_namespace
    raw = await ctx.management.get(SECRET, namespace, manifests.credentials_name(ctx.inputs.ref))
    if raw is None:
        return Removing()
    meta = child_of(SECRET, raw).metadata
    if not meta.owner_references and ctx.marks.own(meta):
        await ctx.guard.check()
        await ctx.management.delete(SECRET, namespace, meta.name, meta.uid)
    return Removing()


async def _remove_schema(
    ctx: DatabaseContext, guard: WriteGuard, keystone: Cluster, projection: Projection
) -> Removing:
    leaving = await find_schema(ctx, keystone, projection.seen)
    if leaving is None:
        return await release_claims(ctx)

    # A fetch may have come between the revocation and the deletion of the role, so the leases are revoked again. That
    # also comes before every drop, because a remaining user could open the next schema of this name.
    bao = None
    is_first_attempt = bool(_decide(ctx, projection.seen, leaving.fate).writes)
    if is_first_attempt or leaving.fate.drops:
        bao = await _revoke_again(ctx, guard, log=is_first_attempt)

    def decide(seen: Seen) -> Removing:
        removing = _decide(ctx, seen, leaving.fate)
        if ctx.plane_is_gone and leaving.fate.drops and bao is not None:
            # The new policy wakes mariadb-operator, which would create the schema again right after the drop.
            return replace(removing, linger=bool(removing.left))
        return removing

    removing = await projection.drive(decide)
    if leaving.fate.drops:
        # The drop follows the Database's deletion, because mariadb-operator recreates the schema of a live Database.
        waiting_for = await _drop(ctx, guard, bao, leaving)
        return Removing(left=(*waiting_for, *removing.left))
    # mariadb-operator may still drop the schema by its name, so the name stays claimed while the Database exists.
    if not removing.left or ctx.plane_is_gone:
        await settle_claim(ctx, guard, leaving.claim_name, leaving.fate)
    return removing


async def _drop(ctx: DatabaseContext, guard: WriteGuard, bao: Bao | None, leaving: LeavingSchema) -> tuple[str, ...]:
    """Drops the schema if it is the order's own. Returns what the drop waits for, or nothing when it is done.

    The claim is released right after the drop, so that a later attempt cannot drop a new schema of this name.
    """
    try:
        fate = await drop_schema(ctx, bao, guard, leaving, _time_limit(ctx))
    except OpenBaoError as error:
        if ctx.plane_is_gone:
            _log.error("the ControlPlane is gone, and a schema is kept: %s", error, extra=ctx.log)
            fate = Fate.KEPT
        elif error.sql == schema.HELD:
            return (removal.describe_held(ctx.schema_name),)
        else:
            raise
    await settle_claim(ctx, guard, leaving.claim_name, fate)
    return ()


async def _revoke(ctx: DatabaseContext, guard: WriteGuard, bao: Bao | None) -> bool:
    """Revokes the leases and deletes the role. Returns True if both are gone."""
    try:
        return await remove_role(ctx, bao, guard, _time_limit(ctx))
    except OpenBaoError as error:
        if not ctx.plane_is_gone:
            raise
        _log.error("the ControlPlane is gone, and OpenBao leases may be left: %s", error, extra=ctx.log)
        return False


async def _revoke_again(ctx: DatabaseContext, guard: WriteGuard, *, log: bool) -> Bao | None:
    """Repeats the revocation, and returns OpenBao's address if it has succeeded. `log` logs the result."""
    if ctx.plane_is_gone and guard.left < 2 * _SECONDS_WITHOUT_PLANE:
        return None  # OpenBao is slow or silent, and the deletes need the remaining time
    bao = await _find_openbao(ctx)
    if await _revoke(ctx, guard, bao):
        if log:
            _log.info("leases revoked and role deleted", extra={**ctx.log, "role": ctx.role_name})
        return bao
    if log:
        _log.warning(await _describe_kept_role(ctx, bao), extra=ctx.log)
    return None


async def _describe_kept_role(ctx: DatabaseContext, bao: Bao | None) -> str:
    if bao is None:
        cause = "no secret store has OpenBao's address"
    elif not is_issued(await read_client(ctx)):
        cause = "the OpenBao client certificate is gone"
    else:
        cause = "OpenBao has failed"
    return f'{cause}; database role "{ctx.role_name}" stays in OpenBao'


async def _delete(ctx: DatabaseContext, children: Children) -> Removing:
    """Deletes the order's children of one kind beside the plane. Unlike `Delete`, it does not block later stages."""
    async with ctx.projection_over({}, may_lack=_kinds_that_may_lack(ctx)) as projection:
        await projection.follow(children.resource, ctx.namespace_of(children))
        removing = await projection.drive(lambda seen: decide_removal((children,), ctx.marks, ctx.inputs.plane, seen))
    return replace(removing, blocks=False)


def _with_schema(ctx: DatabaseContext) -> Sequence[Children]:
    """Returns the children that `remove_schema` deletes."""
    if ctx.plane_is_gone:
        return (DATABASES,)  # the generator goes last, because a retry needs it to find OpenBao
    return (GENERATORS, DATABASES)


def _decide(ctx: DatabaseContext, seen: Seen, fate: Fate) -> Removing:
    return removal.decide_children(_with_schema(ctx), ctx.spec, ctx.marks, ctx.inputs.plane, seen, fate)


async def _unready_server(ctx: DatabaseContext, keystone: Cluster, seen: Seen) -> tuple[str, ...]:
    """Returns the MariaDB as a cause of the deletion's wait, if it is not Ready and the order still has a Database."""
    if ctx.plane_is_gone or not removal.own_databases(ctx.marks, seen):
        return ()
    try:
        raw = await keystone.get(MARIADB, ctx.plane.keystone_namespace, ctx.order.mariadb)
    except NotServed:
        if _needs_operators(ctx):
            raise
        return ()
    return removal.describe_unready(child_of(MARIADB, raw)) if raw else ()


async def _keystone_cluster(ctx: DatabaseContext) -> Cluster:
    """Returns the cluster with the MariaDB. If the plane is gone, that is assumed to be the management cluster."""
    name = ctx.inputs.plane.keystone_cluster if ctx.inputs.plane else ""
    try:
        return await ctx.clusters.get(name)
    except (Unregistered, BadKubeconfig) as error:
        raise ClusterError(f"reaching Keystone's cluster {name}", 0, "Unregistered", str(error)) from None


async def _find_openbao(ctx: DatabaseContext) -> Bao | None:
    try:
        return await find_openbao(ctx)
    except NotServed:
        if _needs_operators(ctx):
            raise
        return None


def _needs_operators(ctx: DatabaseContext) -> bool:
    """True if the plane issues credentials, which needs External Secrets and mariadb-operator.

    A CRD of theirs is then missing only by accident, so its absence does not prove that the children are gone.
    """
    return ctx.inputs.plane is not None and ctx.inputs.plane.issues_credentials


def _kinds_that_may_lack(ctx: DatabaseContext) -> Sequence[Kind]:
    if _needs_operators(ctx):
        return ()
    return (FETCHES.resource, GENERATORS.resource, DATABASES.resource)


def _time_limit(ctx: DatabaseContext) -> float:
    return _SECONDS_WITHOUT_PLANE if ctx.plane_is_gone else _SECONDS
