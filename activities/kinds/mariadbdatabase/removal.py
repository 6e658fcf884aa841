"""The stages that remove a MariaDBDatabase, in their order. `workflows.mariadbdatabase.removal` makes the decisions.

Only the first stage keeps the others from starting, because the access has to end before anything is deleted. The later
stages do not wait for each other, so a controller that is down delays only its own children.

The first stage needs the ControlPlane's client certificate. If that stays away, the removal continues after five
minutes without the revocation. The schema then stays claimed, and `unrevoked` records the users that are left.

Every server of a replicated MariaDB has to confirm the end of the access. The removal keeps asking an unconfirmed
server for ten minutes, and then continues. The schema is still dropped, but its name stays claimed, because a remaining
connection would open the next schema of that name.

The stages share a journal, so that a slow removal continues in its next attempt. The last stage deletes the journal. A
removal that still waits for a controller after that therefore checks everything again in each reconciliation.

If the ControlPlane is gone, there is no second chance. OpenBao then gets a short time limit, and its errors are only
logged.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from http import HTTPStatus
from typing import TypedDict

from activities.clients.errors import NotServed, OpenBaoError, UsersStay
from activities.clients.kube.cluster import Cluster
from activities.kinds.mariadbdatabase import unrevoked
from activities.kinds.mariadbdatabase.context import (
    MARIADB_NAME,
    SECONDS_WITHOUT_PLANE,
    DatabaseContext,
    find_openbao,
    is_issued,
    keystone_cluster,
    mariadb_name,
    open_session,
    read_claim,
    read_client,
)
from activities.kinds.mariadbdatabase.revocation import End, confirm_end, fetched_user, own_users, remove_role
from activities.kinds.mariadbdatabase.schema import (
    LeavingSchema,
    add_key,
    drop_schema,
    find_schema,
    free_name,
    settle_claim,
)
from activities.kinds.mariadbdatabase.unrevoked import Unrevoked
from activities.projection.guard import WriteGuard
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.errors import is_last_attempt
from activities.step.functions import implements
from activities.step.removal import release_claims
from workflows.api.kinds import CERTIFICATE, DATABASE, MARIADB, SECRET, VAULT_DYNAMIC_SECRET, Kind
from workflows.api.openbao import CLIENT, Bao
from workflows.children.declared import Children
from workflows.children.removal import Removing, decide_removal
from workflows.mariadbdatabase import kind, manifests, removal, schema, users
from workflows.mariadbdatabase.removal import DATABASES, FETCHES, GENERATORS, Fate
from workflows.mariadbdatabase.users import Users
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.observed import Seen, child_of

_log = logging.getLogger(__name__)

# The journal's entries that several functions use.
_REVOKE = "revoke"
_USERS_ENDED = "users ended"
_ASK_SERVERS = "ask the servers"


class _Confirmation(TypedDict):
    """The result of checking a replicated MariaDB. `awaited` lists the failed servers that may still recover."""

    is_complete: bool
    awaited: list[str]


async def _context(shared: StepContext) -> DatabaseContext:
    ctx = DatabaseContext.of(shared)
    return ctx if ctx.guard is None else await ctx.resuming("deletion")


@implements(kind.REVOKE_USERS)
async def revoke_users(shared: StepContext) -> Removing:
    ctx = await _context(shared)
    if ctx.guard is None:
        return Removing()  # a poll does not log in to OpenBao. The later stages show that work is left
    assert ctx.journal is not None
    if ctx.journal.result(_USERS_ENDED):
        if is_issued(await read_client(ctx)):
            return Removing()
        await ctx.journal.repeat(_USERS_ENDED)  # the later stages need the certificate too, so this one waits for it
    bao = await _find_openbao(ctx)
    try:
        if ctx.plane_is_gone:
            await _end_users_without_plane(ctx, bao)
            return Removing()
        return Removing(left=await _end_users(ctx, ctx.guard, bao))
    except UsersStay as error:
        _log.warning("the deletion waits: %s", error, extra=ctx.log)
        return Removing(left=(removal.describe_unrevoked(ctx.role_name),))


@implements(kind.STOP_FETCHING)
async def stop_fetching(shared: StepContext) -> Removing:
    return await _delete(DatabaseContext.of(shared), FETCHES)


@implements(kind.REMOVE_SCHEMA)
async def remove_schema(shared: StepContext) -> Removing:
    ctx = await _context(shared)
    keystone = await keystone_cluster(ctx)
    async with ctx.projection_over({DATABASE: keystone}, may_lack=_kinds_that_may_lack(ctx)) as projection:
        await side_by_side(
            *(projection.follow(children.resource, ctx.namespace_of(children)) for children in _with_schema(ctx))
        )
        if ctx.guard is None:
            # A poll does not read the claim. `Fate` only affects the Database's cleanup policy, which is already
            # written.
            removing = await projection.drive(lambda seen: _decide(ctx, seen, Fate.UNKEYED))
        elif (leaving := await find_schema(ctx, keystone, projection.seen)) is None:
            removing = await release_claims(ctx)
        else:
            bao = await _revoke_again(ctx, ctx.guard, leaving, projection.seen)
            # This comes before the drop, because a tenant's lock on another server would stall that server in the DROP.
            confirmation = await ctx.once(_ASK_SERVERS, partial(_ask_servers, ctx, ctx.guard, leaving))
            if wait := await _wait_for_servers(ctx, leaving, projection.seen, confirmation["awaited"]):
                return Removing(left=(wait,))
            is_confirmed = confirmation["is_complete"]
            removing = await _remove_schema(ctx, ctx.guard, bao, leaving, projection, is_confirmed=is_confirmed)
    causes = await _unready_server(ctx, keystone, projection.seen)
    return replace(removing, left=(*removing.left, *causes), blocks=False)


@implements(kind.DELETE_LEFTOVERS)
async def delete_leftovers(shared: StepContext) -> Removing:
    ctx = await _context(shared)
    if ctx.guard is None:
        return Removing()
    if ctx.plane_is_gone:
        await _delete(ctx, GENERATORS)
    await _delete_unowned_secret(ctx, ctx.guard)
    await ctx.discard_journal()
    return Removing()


async def _delete_unowned_secret(ctx: DatabaseContext, guard: WriteGuard) -> None:
    """Deletes the Secret from External Secrets if a restore has removed its owner, so it is not garbage collected."""
    namespace = ctx.inputs.order.plane_namespace
    raw = await ctx.management.get(SECRET, namespace, manifests.credentials_name(ctx.inputs.ref))
    if raw is None:
        return
    meta = child_of(SECRET, raw).metadata
    if not meta.owner_references and ctx.marks.own(meta):
        await guard.check()
        await ctx.management.delete(SECRET, namespace, meta.name, meta.uid)


async def _end_users(ctx: DatabaseContext, guard: WriteGuard, bao: Bao | None) -> tuple[str, ...]:
    """Revokes the order's users, and has the MariaDB confirm that. Returns what the deletion waits for."""
    record = await unrevoked.read(ctx)
    if bao is None or not is_issued(await read_client(ctx)):
        return await _without_login(ctx, guard, record)
    if record is not None:
        await unrevoked.end_wait(ctx, guard, record)
    await ctx.once(_REVOKE, partial(_revoke, ctx, bao))
    if await _may_have_users(ctx, record) and (left := await _confirm(ctx, bao)):
        await ctx.discard_journal()  # the next attempt has to check again
        return left

    async def finish() -> bool:
        if record is not None:
            await unrevoked.delete(ctx, guard, record)
        return True

    await ctx.once(_USERS_ENDED, finish)
    return ()


async def _end_users_without_plane(ctx: DatabaseContext, bao: Bao | None) -> None:
    """Revokes the order's users, and locks those without a lease. Failures are only logged."""

    async def confirm(bao: Bao) -> bool:
        # Without the Database, the schema's claim cannot be found, and its users may be another order's.
        if ctx.inputs.order.status.get("roleName") != ctx.role_name or not await mariadb_name(ctx):
            return True
        own = await own_users(ctx, ctx.schema_name, ctx.inputs.order.plane_namespace)
        with _logging_errors_without_plane(ctx, "SQL users without a lease may be left"):
            async with open_session(ctx, bao, await read_client(ctx)) as session:
                if await confirm_end(ctx, session, own) is End.LOGINS_LEFT:
                    remedy = users.describe_lock(own.schema, own.delivered)
                    _log.error("the ControlPlane is gone, and SQL users are left. %s", remedy, extra=ctx.log)
        return True

    if await ctx.once(_REVOKE, partial(_revoke, ctx, bao)) and bao is not None:
        await ctx.once(_USERS_ENDED, partial(confirm, bao))


async def _without_login(ctx: DatabaseContext, guard: WriteGuard, record: Unrevoked | None) -> tuple[str, ...]:
    """Waits a limited time for the OpenBao client certificate, then lets the deletion continue without revoking."""
    namespace = ctx.plane.namespace
    may_have_users = await _may_have_users(ctx, record)
    # Count from when the certificate was first missed, because the deletion may have been blocked before that.
    beginnings = [ctx.inputs.order.deleted]
    if may_have_users:
        beginnings.append(await unrevoked.start_wait(ctx, guard, record))
    since = max(filter(None, beginnings), default=None)
    is_early = since is not None and datetime.now(UTC) < since + removal.CERTIFICATE_WAIT
    if is_early and not is_issued(await read_client(ctx)) and await _has_certificate(ctx):
        return (removal.describe_missing_certificate(namespace),)
    if record is not None and not may_have_users and _is_of_this_deletion(ctx, record):
        # The record is obsolete, for example because the users were revoked and another order now has the schema name.
        await unrevoked.delete(ctx, guard, record)
    if may_have_users:
        remedy = users.describe_lock(ctx.schema_name, await fetched_user(ctx))
        text = "the SQL users of schema %r are not revoked, and work until their leases expire. %s"
        _log.error(text, ctx.schema_name, remedy, extra={**ctx.log, "role": ctx.role_name})
    return ()


def _is_of_this_deletion(ctx: DatabaseContext, record: Unrevoked) -> bool:
    deleted = ctx.inputs.order.deleted
    return deleted is not None and record.missing_since is not None and record.missing_since >= deleted


async def _has_certificate(ctx: DatabaseContext) -> bool:
    """True if the Certificate exists from which cert-manager writes the client's Secret."""
    try:
        return await ctx.management.get(CERTIFICATE, ctx.plane.namespace, CLIENT) is not None
    except NotServed:
        return False


async def _may_have_users(ctx: DatabaseContext, record: Unrevoked | None) -> bool:
    """True if OpenBao may have issued database users for this order, and no other order claims the schema name."""
    plane = ctx.plane
    try:
        if record is None and ctx.inputs.order.status.get("roleName") != ctx.role_name:
            # The status may be lost. No user is issued before the order has a generator.
            name = manifests.credentials_name(ctx.inputs.ref)
            if await ctx.read_once(ctx.management, VAULT_DYNAMIC_SECRET, plane.namespace, name) is None:
                return False
        if not ctx.order.mariadb:
            return False
        keystone = await keystone_cluster(ctx)
        server = await ctx.read_once(keystone, MARIADB, plane.keystone_namespace, ctx.order.mariadb)
    except NotServed:
        if _needs_operators(ctx):
            raise
        return False
    if server is None or server["metadata"].get("deletionTimestamp"):
        return False  # the users go with their server
    claim = await read_claim(ctx, manifests.claim(ctx.order))
    return claim is None or claim.holder == ctx.inputs.ref.workflow_id


async def _confirm(ctx: DatabaseContext, bao: Bao) -> tuple[str, ...]:
    """Checks in MariaDB that the order's users can no longer log in. Returns what the deletion still waits for."""
    own = Users(ctx.schema_name, await fetched_user(ctx), ctx.plane.keystone_namespace)
    async with open_session(ctx, bao, await read_client(ctx)) as session:
        try:
            end = await confirm_end(ctx, session, own, drop_locked=True)
        except OpenBaoError as error:
            if error.status != HTTPStatus.INTERNAL_SERVER_ERROR:
                raise
            _log.warning("the deletion waits: %s", error, extra=ctx.log)
            return (removal.describe_unchecked(ctx.schema_name),)
    if end is End.LOGINS_LEFT:
        return (removal.describe_unleased(own.schema, own.delivered),)
    return ()


async def _remove_schema(
    ctx: DatabaseContext,
    guard: WriteGuard,
    bao: Bao | None,
    leaving: LeavingSchema,
    projection: Projection,
    *,
    is_confirmed: bool,
) -> Removing:
    """Deletes the VaultDynamicSecret and the Database, then drops or keeps the schema and its claim.

    bao  None if the order's users could not be revoked
    """
    if not is_confirmed and leaving.fate is not Fate.KEPT:
        text = "the name %r stays claimed, because connections may be left. To release it, order and delete it again"
        _log.warning(text, ctx.schema_name, extra=ctx.log)
    if ctx.plane_is_gone and ctx.journal is not None:
        await ctx.journal.record(MARIADB_NAME, leaving.mariadb)
    if not is_confirmed and leaving.fate is Fate.UNKEYED:
        # Create a claim, because the Database may be all that reserves the name.
        await settle_claim(ctx, guard, leaving.claim_name, Fate.KEPT)

    def decide(seen: Seen) -> Removing:
        removing = _decide(ctx, seen, leaving.fate)
        if ctx.plane_is_gone and leaving.fate.drops and bao is not None:
            # The new policy wakes mariadb-operator, which would create the schema again right after the drop.
            return replace(removing, linger=bool(removing.left))
        return removing

    removing = await projection.drive(decide)
    if leaving.fate.drops:
        # The drop follows the Database's deletion, because mariadb-operator recreates the schema of a live Database.
        waiting_for = await _drop(ctx, guard, bao, leaving, keeps_name=not is_confirmed)
        return Removing(left=(*waiting_for, *removing.left))
    # mariadb-operator may still drop the schema by its name, so the name stays claimed while the Database exists.
    if not removing.left or ctx.plane_is_gone:
        # The name also stays claimed while unrevoked users could access the next schema of that name.
        has_users_left = leaving.fate is Fate.UNKEYED and await unrevoked.read(ctx) is not None
        if leaving.fate is Fate.UNKEYED and not has_users_left:
            await ctx.once("drop the definers", partial(_free_name, ctx, leaving))
        keeps_name = has_users_left or not is_confirmed
        await settle_claim(ctx, guard, leaving.claim_name, Fate.KEPT if keeps_name else leaving.fate)
        if keeps_name and leaving.fate is Fate.UNKEYED and not removing.left:
            await add_key(ctx, guard, leaving.claim_name)
    return removing


async def _ask_servers(ctx: DatabaseContext, guard: WriteGuard, leaving: LeavingSchema) -> _Confirmation:
    """Closes the order's connections on each server of a replicated MariaDB."""
    confirmed = _Confirmation(is_complete=True, awaited=[])
    if not leaving.servers.are_several:
        return confirmed
    # Without the ControlPlane, the order's Database has been found, so it may have had users.
    if not ctx.plane_is_gone and not await _may_have_users(ctx, None):
        return confirmed
    bao = await _find_openbao(ctx)
    client = await read_client(ctx)
    own = await own_users(ctx, ctx.schema_name, leaving.namespace)
    if not own.schema:
        return confirmed  # another order has claimed the name
    if bao is not None and is_issued(client) and not _must_hurry(ctx, guard):
        with _logging_errors_without_plane(ctx, "connections may be left"):
            async with open_session(ctx, bao, client) as session:
                faults = await leaving.servers.confirm(session, own)
            awaited = [server.pod for server in sorted(faults) if faults[server].may_pass]
            return _Confirmation(is_complete=not faults, awaited=awaited)
    return _Confirmation(is_complete=False, awaited=[])


async def _wait_for_servers(ctx: DatabaseContext, leaving: LeavingSchema, seen: Seen, awaited: list[str]) -> str:
    """Returns a message while the removal has to wait for the `awaited` servers, and otherwise an empty string."""
    if not awaited or ctx.plane_is_gone or not _has_children_to_delete(ctx, leaving, seen):
        return ""  # children are deleted after the wait, so without any left to delete the wait is over
    assert ctx.journal is not None
    end = await ctx.journal.end_of_wait(removal.SERVER_WAIT)
    if end is None and (deleted := ctx.inputs.order.deleted) is not None:
        end = deleted + removal.SERVER_WAIT
    if end is None or datetime.now(UTC) >= end:
        return ""
    await ctx.journal.repeat(_ASK_SERVERS)
    ctx.retries.going_on = True  # keeps the backoff from growing beyond the end of the wait
    return removal.describe_awaited(awaited, end)


def _has_children_to_delete(ctx: DatabaseContext, leaving: LeavingSchema, seen: Seen) -> bool:
    return bool(_decide(ctx, seen, leaving.fate).writes)


async def _drop(
    ctx: DatabaseContext, guard: WriteGuard, bao: Bao | None, leaving: LeavingSchema, *, keeps_name: bool
) -> tuple[str, ...]:
    """Drops the schema if it is the order's own. Returns what the drop waits for, or nothing when it is done.

    The claim is released right after the drop, so that a later attempt cannot drop a new schema of this name.
    """

    async def drop() -> str:
        return (await drop_schema(ctx, bao, leaving)).name

    try:
        # Without OpenBao the schema is kept. That is not recorded, because the client certificate may return.
        fate = Fate[await (ctx.once(leaving.fate.name, drop) if bao else drop())]
    except OpenBaoError as error:
        if ctx.plane_is_gone:
            _log.error("the ControlPlane is gone, and a schema is kept: %s", error, extra=ctx.log)
            fate = Fate.KEPT
        elif error.sql == schema.HELD:
            return (removal.describe_held(ctx.schema_name),)
        else:
            raise
    await settle_claim(ctx, guard, leaving.claim_name, Fate.KEPT if keeps_name else fate)
    return ()


async def _free_name(ctx: DatabaseContext, leaving: LeavingSchema) -> None:
    """Drops the locked database users that remain after mariadb-operator has dropped their schema."""
    if ctx.plane_is_gone or not await _may_have_users(ctx, None):
        return
    bao = await _find_openbao(ctx)
    client = await read_client(ctx)
    if bao is None or not is_issued(client):
        return
    async with open_session(ctx, bao, client) as session:
        await free_name(ctx, session, leaving)


async def _revoke(ctx: DatabaseContext, bao: Bao | None) -> bool:
    """Revokes the order's OpenBao leases and deletes its OpenBao role. Returns True if both are gone."""
    with _logging_errors_without_plane(ctx, "OpenBao leases may be left"):
        return await remove_role(ctx, bao)
    return False


@contextmanager
def _logging_errors_without_plane(ctx: DatabaseContext, consequence: str) -> Iterator[None]:
    try:
        yield
    except OpenBaoError as error:
        if not ctx.plane_is_gone:
            raise
        _log.error("the ControlPlane is gone, and %s: %s", consequence, error, extra=ctx.log)


async def _revoke_again(ctx: DatabaseContext, guard: WriteGuard, leaving: LeavingSchema, seen: Seen) -> Bao | None:
    """Repeats the revocation, and returns OpenBao's address if it has succeeded.

    External Secrets may have fetched a new user between the first revocation and the deletion of the OpenBao role. This
    also runs before every drop, because a remaining user could access the next schema of this name.
    """
    is_first_attempt = _has_children_to_delete(ctx, leaving, seen)
    if not is_first_attempt and not leaving.fate.drops:
        return None
    if _must_hurry(ctx, guard):
        return None
    bao = await _find_openbao(ctx)

    async def revoke() -> bool:
        is_revoked = await _revoke(ctx, bao)
        if is_first_attempt and is_revoked:
            _log.info("leases revoked and role deleted", extra={**ctx.log, "role": ctx.role_name})
        elif is_first_attempt:
            _log.warning(await _describe_kept_role(ctx, bao), extra=ctx.log)
        return is_revoked

    if bao is not None and is_issued(await read_client(ctx)):
        return bao if await ctx.once("revoke again", revoke) else None
    await revoke()  # it only logs, and is not recorded because the client certificate may return
    return None


def _must_hurry(ctx: DatabaseContext, guard: WriteGuard) -> bool:
    """True if the ControlPlane is gone and OpenBao must be skipped, to leave time for deleting the children."""
    if not ctx.plane_is_gone or guard.left >= 2 * SECONDS_WITHOUT_PLANE:
        return False
    assert ctx.journal is not None
    return not ctx.journal.result(_REVOKE) or is_last_attempt()


async def _describe_kept_role(ctx: DatabaseContext, bao: Bao | None) -> str:
    if bao is None:
        cause = "no secret store has OpenBao's address"
    elif not is_issued(await read_client(ctx)):
        cause = "the OpenBao client certificate is gone"
    else:
        cause = "OpenBao has failed"
    return f'{cause}; leaving database role "{ctx.role_name}" to its TTLs'


async def _delete(ctx: DatabaseContext, children: Children) -> Removing:
    """Deletes the order's children of one kind. Unlike a `Delete` stage, it does not block the later stages."""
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
        raw = await ctx.read_once(keystone, MARIADB, ctx.plane.keystone_namespace, ctx.order.mariadb)
    except NotServed:
        if _needs_operators(ctx):
            raise
        return ()
    return removal.describe_unready(child_of(MARIADB, raw)) if raw else ()


async def _find_openbao(ctx: DatabaseContext) -> Bao | None:
    try:
        return await find_openbao(ctx)
    except NotServed:
        if _needs_operators(ctx):
            raise
        return None


def _needs_operators(ctx: DatabaseContext) -> bool:
    """True if the ControlPlane issues credentials, which needs External Secrets and mariadb-operator.

    If one of their CRDs is missing, that is a fault, and does not prove that the children are gone.
    """
    return ctx.inputs.plane is not None and ctx.inputs.plane.issues_credentials


def _kinds_that_may_lack(ctx: DatabaseContext) -> Sequence[Kind]:
    if _needs_operators(ctx):
        return ()
    return (FETCHES.resource, GENERATORS.resource, DATABASES.resource)
