"""The compensations of a MariaDBDatabase, and its cutoff. `removal` makes the decisions.

Only the first compensation blocks the others, because access has to be revoked before anything is deleted. The later
ones do not wait for each other, so a controller that is down delays only its own children.

If the order does not have its child prefix, the OpenBao role and its users belong to another order, and are left alone.
"""

import logging
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from activities.api.children.model import Child
from activities.api.children.removal import ChildDeclaration, RemovalDecision, decide_removal
from activities.api.kubernetes.kinds import CERTIFICATE, DATABASE, MARIADB, SECRET
from activities.api.planes.openbao import CLIENT
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Fate, Observed, parse_child
from activities.clients.errors import ClusterError, NotServed, OpenBaoError, UsersNotRevoked
from activities.delivery.secret import DELIVERED_SECRET
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.reader import Elsewhere
from activities.engine.steps import compensation
from activities.engine.teardown import delete_children
from activities.kinds.mariadbdatabase import kind, manifests, removal, sql
from activities.kinds.mariadbdatabase.removal import (
    DATABASES,
    FETCHES,
    GENERATORS,
    SchemaAction,
    SchemaDisposition,
    SchemaProgress,
    SchemaState,
    decide_schema_actions,
)
from activities.kinds.mariadbdatabase.sql import HELD
from activities.kinds.mariadbdatabase.steps import schema
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext, keystone_cluster
from activities.kinds.mariadbdatabase.steps.evidence import (
    possible_users,
    read_own_database,
    read_server,
    update_record,
)
from activities.kinds.mariadbdatabase.steps.openbao import (
    OpenBaoUnusable,
    read_ahead,
    require_certificate,
    usable_openbao,
)
from activities.kinds.mariadbdatabase.steps.record import TeardownRecord, delete_record, read_record, save_record
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from activities.kinds.mariadbdatabase.steps.revocation import (
    RevocationResult,
    confirm_revoked,
    remove_role,
)
from activities.kinds.mariadbdatabase.steps.schema import DeletedSchema

_log = logging.getLogger(__name__)


_REVOCATION = "revocation"
"""In `RemovalOutcome.done`: MariaDB has confirmed the revocation."""


@compensation(kind.KIND, "revoke the users, and close their connections")
async def revoke_database_users(step_context: StepContext) -> RemovalDecision:
    """Revokes the order's database users, deletes its role, and records what the order has."""
    ctx = DatabaseContext.from_context(step_context)
    # A read-only check does not log in to OpenBao. It relies on the later compensations to report any remaining work.
    if ctx.read_only or ctx.has_collided:
        return RemovalDecision()
    await read_ahead(ctx)
    try:
        waits_for = await _revoke_and_confirm(ctx)
        if not waits_for:
            return RemovalDecision(done=(_REVOCATION,))
    except OpenBaoUnusable as cause:
        waits_for = await _wait_or_give_up(ctx, cause)
    except UsersNotRevoked as error:
        _log.warning("deletion is blocked: %s", error, extra=ctx.log)
        waits_for = removal.describe_unrevoked(ctx.role_name)
    return RemovalDecision(remaining=(waits_for,) if waits_for else ())


@compensation(kind.KIND, "delete the ExternalSecret")
async def stop_database_renewal(step_context: StepContext) -> RemovalDecision:
    """Deletes the ExternalSecret, so that External Secrets requests no further database users."""
    return await _delete(DatabaseContext.from_context(step_context), FETCHES)


@compensation(kind.KIND, "apply the deletion policy")
async def drop_or_retain_schema(step_context: StepContext) -> RemovalDecision:
    """Deletes the Database and the generator, and drops or retains the schema according to the deletion policy."""
    ctx = DatabaseContext.from_context(step_context)
    if ctx.has_collided:
        return await _leave_schema(ctx)
    # This returns at once if the revocation is confirmed and the client certificate still exists.
    if not ctx.runs(revoke_database_users.name) and (revocation := await revoke_database_users(ctx)).is_pending:
        return revocation
    async with _follow(ctx, _deleted_children(ctx)) as projection:
        if ctx.read_only:
            # The disposition only affects the Database's cleanup policy, which is already written.
            decision = await projection.drive(partial(_decide_children, ctx, SchemaDisposition.UNKEYED))
        else:
            database = _own_database(ctx, projection.observed)
            await update_record(ctx, database=database)
            deleted = await schema.find_schema(ctx, has_database=database is not None)
            has_live_children = bool(_decide_children(ctx, deleted.disposition, projection.observed).writes)
            # Revoke before every drop too, because a remaining user could access the next schema of this name.
            must_revoke = has_live_children or deleted.disposition.drops
            is_revoked = must_revoke and await _revoke_again(ctx, is_logged=has_live_children)
            # Close connections on all servers first, because a tenant's lock on a replica would block the DROP there.
            confirmation = await _confirm_on_all_servers(ctx, deleted.servers)
            # The children are deleted only after this wait, so if none is left to delete, the wait is already over.
            if has_live_children and (wait := await _wait_for_servers(ctx, confirmation.awaited)):
                return RemovalDecision(remaining=(wait,))
            decision = await _remove(
                ctx, deleted, projection, is_revoked=is_revoked, is_confirmed=confirmation.is_complete
            )
    causes = await _describe_unready_server(ctx, projection.observed)
    return replace(decision, remaining=(*decision.remaining, *causes), blocks_later=False)


@compensation(kind.KIND, "delete the Secret")
async def delete_database_secret(step_context: StepContext) -> RemovalDecision:
    """Deletes the delivered Secret, and the objects that the garbage collector leaves behind."""
    ctx = DatabaseContext.from_context(step_context)
    decision = await delete_children(ctx, DELIVERED_SECRET)
    if decision.is_pending or ctx.read_only or ctx.has_collided:
        return decision
    if ctx.plane_is_gone:
        await _delete(ctx, GENERATORS)
    await _delete_unowned_secret(ctx)
    return decision


# -- access ------------------------------------------------------------------------------------------------------------
# Revokes the database users of a deleted MariaDBDatabase.
#
# This needs the ControlPlane's client certificate for OpenBao. If that is missing for five minutes, the teardown
# continues without the revocation. The schema then stays claimed, and the teardown's record outlasts the order.


async def _revoke_and_confirm(ctx: DatabaseContext) -> str:
    """Revokes the order's users, and has MariaDB confirm that. Returns what the deletion waits for, if anything."""
    # Check this even if the revocation has finished, because the later compensations need the certificate too.
    await require_certificate(ctx)
    if not ctx.plane_is_gone:
        await _set_missing_since(ctx, None)
    if _REVOCATION in ctx.inputs.earlier.done:
        return ""
    await remove_role(ctx)
    # Read the Database only now, so that the revocation does not wait for Keystone's cluster.
    await update_record(ctx, database=await read_own_database(ctx))
    return await _confirm_revocation(ctx)


async def _revoke_again(ctx: DatabaseContext, *, is_logged: bool) -> bool:
    """Revokes a user that External Secrets may have fetched during the first revocation. False if that failed."""
    try:
        await remove_role(ctx)
    except OpenBaoUnusable as cause:
        if is_logged:
            _log.warning('%s; leaving database role "%s" to its TTLs', cause, ctx.role_name, extra=ctx.log)
        return False
    if is_logged:
        _log.info("leases revoked and role deleted", extra={**ctx.log, "role": ctx.role_name})
    return True


async def _confirm_revocation(ctx: DatabaseContext) -> str:
    """Checks in MariaDB that the order's users can no longer log in. Returns what the deletion still waits for."""
    db_users = await possible_users(ctx)
    if db_users is None:
        return ""
    async with usable_openbao(ctx) as session:
        try:
            result = await confirm_revoked(ctx, session, db_users, drop_locked=True)
        except OpenBaoError as error:
            if ctx.plane_is_gone or error.status != HTTPStatus.INTERNAL_SERVER_ERROR:
                raise
            _log.warning("deletion is blocked: %s", error, extra=ctx.log)
            return removal.describe_unverified_revocation(db_users.schema or "")
    if result is not RevocationResult.LOGINS_LEFT:
        return ""
    if not ctx.plane_is_gone:
        return removal.describe_users_without_lease(db_users)
    text = (
        "some database users of the deleted order could not be revoked and can still log in; the operator will not"
        " retry, because the ControlPlane no longer exists. %s"
    )
    _log.error(text, sql.describe_lock(db_users.schema, db_users.delivered_user), extra=ctx.log)
    return ""


async def _wait_or_give_up(ctx: DatabaseContext, cause: OpenBaoUnusable) -> str:
    """Waits a limited time for the client certificate, and then lets the deletion continue without revoking."""
    if ctx.plane_is_gone:
        _log.error("the ControlPlane no longer exists, and OpenBao leases may remain: %s", cause, extra=ctx.log)
        return ""
    await update_record(ctx, database=await read_own_database(ctx))
    record = await read_record(ctx)
    db_users = await possible_users(ctx)
    now = datetime.now(UTC)
    since = ctx.inputs.order.deleted or now - removal.CERTIFICATE_WAIT
    missing_since = record.missing_since if record else None
    if db_users is not None:
        # Count from when the certificate was first missed, because the deletion may have been blocked before that.
        await _set_missing_since(ctx, missing_since or now)
        since = max(since, missing_since or now)
    elif missing_since is not None and missing_since >= since:
        # This teardown has no users left to revoke, for example because another order now has the schema name.
        await _set_missing_since(ctx, None)
    if cause.may_pass and now < since + removal.CERTIFICATE_WAIT and await _will_be_issued(ctx):
        return removal.describe_missing_certificate(ctx.plane.namespace)
    if db_users is not None:
        remedy = sql.describe_lock(db_users.schema, db_users.delivered_user)
        text = "the database users of schema %r were not revoked, and stay valid until their leases expire. %s"
        _log.error(text, db_users.schema, remedy, extra={**ctx.log, "role": ctx.role_name})
    return ""


async def _set_missing_since(ctx: DatabaseContext, since: datetime | None) -> None:
    if record := await read_record(ctx):
        await save_record(ctx, replace(record, missing_since=since))


async def _will_be_issued(ctx: DatabaseContext) -> bool:
    """True if the Certificate exists from which cert-manager writes the client's Secret."""
    with suppress(NotServed):
        return await ctx.management.get(CERTIFICATE, ctx.plane.namespace, CLIENT) is not None
    return False


# -- replicas ----------------------------------------------------------------------------------------------------------
# Confirms on every server of a replicated MariaDB that a deleted order has no access left.
#
# The teardown retries a server that has not confirmed for ten minutes, and then continues. The schema is still dropped,
# but its name stays claimed, because a remaining connection could access the next schema of that name.


class _ReplicaConfirmation(NamedTuple):
    """The result of checking a replicated MariaDB. `awaited` lists the failed servers that may still recover."""

    is_complete: bool
    awaited: Sequence[str] = ()


async def _confirm_on_all_servers(ctx: DatabaseContext, servers: ReplicatedServers) -> _ReplicaConfirmation:
    """Closes the order's connections on each server."""
    db_users = await possible_users(ctx) if servers.has_replicas else None
    if db_users is None:
        return _ReplicaConfirmation(is_complete=True)
    try:
        async with usable_openbao(ctx) as session:
            faults = await servers.confirm(session, db_users)
    except OpenBaoUnusable as cause:
        _log.error("the order's database connections may still be open: %s", cause, extra=ctx.log)
        return _ReplicaConfirmation(is_complete=False)
    return _ReplicaConfirmation(not faults, [server.pod for server in sorted(faults) if faults[server].may_pass])


async def _wait_for_servers(ctx: DatabaseContext, awaited_servers: Sequence[str]) -> str:
    """Returns a message while the teardown has to wait for `awaited_servers`, and otherwise an empty string."""
    deleted_at = ctx.inputs.order.deleted
    if not awaited_servers or ctx.plane_is_gone:
        return ""
    now = datetime.now(UTC)
    record = await read_record(ctx) or TeardownRecord()
    end = record.waits_until
    # An earlier end is from an earlier order of this name, whose record has outlasted it.
    if end is None or (deleted_at is not None and end < deleted_at):
        end = (now + removal.SERVER_WAIT).replace(microsecond=0)
        try:
            await save_record(ctx, replace(record, waits_until=end))
        except ClusterError as error:
            if error.transient:
                raise
            _log.warning("the wait for the servers counts from the deletion: %s", error, extra=ctx.log)
            end = deleted_at + removal.SERVER_WAIT if deleted_at else now
    if now >= end:
        return ""
    # Mark the order as retrying, so that its backoff does not grow beyond the end of the wait.
    ctx.retries.in_progress = True
    return removal.describe_awaited_servers(awaited_servers, end)


# -- children ----------------------------------------------------------------------------------------------------------
# Deletes the Kubernetes objects of a deleted MariaDBDatabase.


async def _delete(ctx: DatabaseContext, declaration: ChildDeclaration) -> RemovalDecision:
    """Deletes the order's children of one kind. It does not block the later compensations."""
    async with ctx.projection_over({}, optional_kinds=ctx.optional_kinds) as projection:
        await projection.follow(declaration.resource, ctx.namespace_of(declaration))
        decision = await projection.drive(
            lambda observed: decide_removal((declaration,), ctx.marks, ctx.inputs.plane, observed)
        )
    return replace(decision, blocks_later=False)


async def _delete_unowned_secret(ctx: DatabaseContext) -> None:
    """Deletes the Secret from External Secrets if a restore has removed its owner, so it is not garbage collected."""
    namespace = ctx.inputs.order.plane_namespace
    raw = await ctx.management.get(SECRET, namespace, manifests.credentials_name(ctx.inputs.ref))
    if raw is None:
        return
    meta = parse_child(SECRET, raw).metadata
    if not meta.owner_references and ctx.marks.owns(meta):
        await ctx.writer.delete(SECRET, namespace, meta.name, meta.uid)


# -- the schema --------------------------------------------------------------------------------------------------------
# Deletes the Database of a deleted MariaDBDatabase, drops or retains its schema, and releases or keeps the name.
#
# `activities.kinds.mariadbdatabase.removal` makes that decision.


async def _leave_schema(ctx: DatabaseContext) -> RemovalDecision:
    """Removes the children of an order that does not have its child prefix. It uses no role in OpenBao.

    A schema that the order has used is kept with its claim, whatever the policy, because its owner cannot be checked.
    """
    children = (GENERATORS, DATABASES)
    async with _follow(ctx, children) as projection:
        if not ctx.read_only:
            await schema.keep_used_schema(ctx, _own_database(ctx, projection.observed))
        return await projection.drive(
            lambda observed: removal.decide_children(
                children, ctx.spec, ctx.marks, ctx.inputs.plane, observed, SchemaDisposition.KEPT
            )
        )


async def _remove(
    ctx: DatabaseContext, deleted: DeletedSchema, projection: Projection, *, is_revoked: bool, is_confirmed: bool
) -> RemovalDecision:
    """Deletes the children, then drops or keeps the schema and its claim, and finally deletes the teardown's record.

    is_revoked    the order's users have just been revoked
    is_confirmed  no server may still have a connection of theirs
    """
    if not is_confirmed and deleted.disposition is not SchemaDisposition.KEPT:
        text = (
            "schema name %r stays reserved for the deleted order, because its database connections may still be"
            " open. To release the name, recreate the order and delete it again"
        )
        _log.warning(text, deleted.name, extra=ctx.log)
    record = await read_record(ctx)
    state = SchemaState(
        disposition=deleted.disposition,
        are_connections_closed=is_confirmed,
        plane_is_gone=ctx.plane_is_gone,
        has_unrevoked_users=record is not None and record.missing_since is not None,
    )
    await _perform(ctx, deleted, decide_schema_actions(state))

    def decide(observed: Observed) -> RemovalDecision:
        decision = _decide_children(ctx, deleted.disposition, observed)
        if ctx.plane_is_gone and deleted.disposition.drops and is_revoked:
            # Wait for the Database to disappear. Changing its cleanup policy triggers mariadb-operator, which would
            # recreate the schema right after the drop.
            return replace(decision, linger=bool(decision.remaining))
        return decision

    decision = await projection.drive(decide)
    state = replace(
        state, progress=SchemaProgress.CHILDREN_LEFT if decision.remaining else SchemaProgress.CHILDREN_GONE
    )
    if SchemaAction.DROP in decide_schema_actions(state):
        try:
            state = replace(state, progress=await schema.drop_schema(ctx, deleted, is_revoked=is_revoked))
        except OpenBaoError as error:
            if error.sql != HELD:
                raise
            return RemovalDecision(remaining=(removal.describe_locked_schema(deleted.name or ""), *decision.remaining))
    await _perform(ctx, deleted, actions := decide_schema_actions(state))
    is_decided = state.progress is SchemaProgress.DROPPED or SchemaAction.KEEP_NAME in actions
    if deleted.name and deleted.had_children and is_decided:
        ctx.note_fate(_fate_of(deleted.name, state, ctx.spec.effective_policy))
    if not state.has_unrevoked_users and (ctx.plane_is_gone or not decision.remaining):
        await delete_record(ctx)
    return decision


def _fate_of(name: str, state: SchemaState, policy: str) -> Fate:
    is_kept = state.progress is not SchemaProgress.DROPPED
    if is_kept == (policy != "Delete"):
        cause = f"its order has deletionPolicy: {policy}"
    else:
        cause = "it is not certain to be the order's" if is_kept else "it was never used"
    return Fate(f"schema {name!r}", is_kept=is_kept, cause=cause)


async def _perform(ctx: DatabaseContext, deleted: DeletedSchema, actions: Iterable[SchemaAction]) -> None:
    """Performs actions other than the drop, whose result needs a new decision."""
    for action in actions:
        match action:
            case SchemaAction.CLAIM if deleted.is_unclaimed:
                await schema.claim_without_key(ctx, deleted.claim_name)
            case SchemaAction.DROP_LOCKED_USERS:
                await schema.drop_locked_users(ctx, deleted)
            case SchemaAction.KEEP_NAME:
                await schema.keep_name(ctx, deleted.claim_name, deleted.name, is_used=deleted.had_children)
            case SchemaAction.RELEASE_NAME:
                await schema.release_name(ctx, deleted.claim_name)
            case SchemaAction.ADD_KEY:
                await schema.add_key(ctx, deleted.claim_name)


@asynccontextmanager
async def _follow(ctx: DatabaseContext, children: Sequence[ChildDeclaration]) -> AsyncIterator[Projection]:
    elsewhere: Elsewhere = {DATABASE: await keystone_cluster(ctx)}
    async with ctx.projection_over(elsewhere, optional_kinds=ctx.optional_kinds) as projection:
        await run_concurrently(*(projection.follow(child.resource, ctx.namespace_of(child)) for child in children))
        yield projection


def _deleted_children(ctx: DatabaseContext) -> Sequence[ChildDeclaration]:
    # Without the ControlPlane, keep the generator until the end, because it has OpenBao's address for a retry.
    return (DATABASES,) if ctx.plane_is_gone else (GENERATORS, DATABASES)


def _decide_children(ctx: DatabaseContext, disposition: SchemaDisposition, observed: Observed) -> RemovalDecision:
    return removal.decide_children(_deleted_children(ctx), ctx.spec, ctx.marks, ctx.inputs.plane, observed, disposition)


def _own_database(ctx: DatabaseContext, observed: Observed) -> Child | None:
    return next(iter(removal.own_databases(ctx.marks, observed)), None)


async def _describe_unready_server(ctx: DatabaseContext, observed: Observed) -> tuple[str, ...]:
    """Returns the MariaDB as a cause of the deletion's wait, if it is not Ready and the order still has a Database."""
    if ctx.plane_is_gone or _own_database(ctx, observed) is None:
        return ()
    server = await read_server(ctx)
    return removal.describe_unready(parse_child(MARIADB, server)) if server else ()
