"""Removes a MariaDBDatabase: leases and role first, then the children, starting with dependents."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable
from dataclasses import dataclass, replace
from typing import TypeVar

from activities.clients.errors import ClusterError, NotServed, OpenBaoError, UsersStay
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import BadKubeconfig, Unregistered
from activities.kinds.mariadbdatabase.context import (
    DatabaseContext,
    child,
    claim_of,
    complete,
    issuer_of,
    trusted,
    until,
    values,
)
from activities.projection import claims
from activities.projection.guard import WriteGuard
from activities.projection.reader import Elsewhere
from activities.step.context import StepContext
from activities.step.errors import holding_nothing
from activities.step.functions import implements
from workflows.api.kinds import DATABASE, EXTERNAL_SECRET, MARIADB, SECRET, VAULT_DYNAMIC_SECRET
from workflows.api.openbao import CLIENT, Bao, creds_path
from workflows.children.declared import Children
from workflows.children.removal import Removing
from workflows.delivery.secret import DELIVERED_SECRET, delivered_reference
from workflows.mariadbdatabase import kind, manifests, removal
from workflows.mariadbdatabase.removal import Schema
from workflows.mariadbdatabase.schema import HELD, clearing, dropping, owning
from workflows.reconcile.observed import Seen

_log = logging.getLogger(__name__)

_WITHOUT_PLANE_SECONDS = 5.0
_BESIDE_THE_PLANE = (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET)
_DROPS = (Schema.DROP, Schema.DROP_IF_EMPTY)

Answer = TypeVar("Answer")


@dataclass(frozen=True)
class Claimed:
    """The name of a schema's claim, and the MariaDB that has the schema.

    created  the order has had a Database, so mariadb-operator may have created the schema
    """

    name: str
    cluster: Cluster
    namespace: str
    mariadb: str
    created: bool


@implements(kind.WITHDRAW)
async def withdraw_database(shared: StepContext) -> Removing:
    """The only stage of the removal. The calls to OpenBao stand between the deletes."""
    ctx = DatabaseContext.of(shared)
    if ctx.guard is None:
        return await _remaining(ctx)
    if ctx.inputs.plane is None:
        await _fail_open(ctx, ctx.guard)
        return Removing()
    return await _remove(ctx, ctx.guard)


async def _remove(ctx: DatabaseContext, guard: WriteGuard) -> Removing:
    """Removes leases, role and children. Credentials issued in the meantime are revoked at the end."""
    bao = await _if_served(ctx, issuer_of(ctx))  # None if OpenBao's address can no longer be determined
    try:
        around = await _around(ctx)
    except ClusterError:
        await withdraw(ctx, bao, guard)  # revoke the credentials even if Keystone's cluster is unavailable
        raise
    async with ctx.projection_over(around) as projection:
        await asyncio.gather(
            *(_if_served(ctx, projection.follow(resource, ctx.plane.namespace)) for resource in _BESIDE_THE_PLANE),
            projection.get(manifests.delivered(ctx.order)),
        )
        could_fetch = bool(_decided(ctx, projection.seen).left)
        try:
            withdrawn = await withdraw(ctx, bao, guard)
        except UsersStay as error:
            _log.warning("the deletion waits: %s", error, extra=ctx.log)
            return Removing(left=(_to_be_withdrawn(ctx),))
        await _if_served(ctx, projection.follow(DATABASE, ctx.plane.keystone_namespace))
        if _decided(ctx, projection.seen).writes:  # log once; later reconciliations only wait
            _log_withdrawal(ctx, bao, withdrawn=withdrawn)
        order = ctx.order
        created = bool(ctx.inputs.order.status.get("databaseName") or projection.seen.of(manifests.database(order)))
        place = ctx.plane.keystone_namespace
        claimed = Claimed(manifests.claim(order), around[DATABASE], place, order.mariadb, created)
        schema, key = await _fate(ctx, claimed)
        removing = await projection.drive(lambda seen: _decided(ctx, seen, schema=schema))
    # The drop follows the Database's deletion, because mariadb-operator creates the schema of a live Database again.
    if schema in _DROPS:
        try:
            result = await _drop(ctx, bao if withdrawn else None, guard, claimed, schema, key)
        except OpenBaoError as error:
            if error.sql != HELD:
                raise
            return Removing(left=(removal.held_schema(ctx.schema_name), *removing.left))
        await _drop_claims(ctx, guard, claimed.name, result)
    if removing.left:
        return Removing(left=await _explained(ctx, removing.left, projection.seen))
    if could_fetch:
        await withdraw(ctx, bao, guard)
    await _delete_fetched(ctx, guard)
    if schema not in _DROPS:
        await _drop_claims(ctx, guard, claimed.name, schema)
    return Removing()


async def _delete_fetched(ctx: DatabaseContext, guard: WriteGuard) -> None:
    """Deletes a restored Secret of External Secrets. It has no owner until the next fetch, so nothing collects it."""
    namespace, name = ctx.plane.namespace, manifests.credentials_name(ctx.inputs.ref)
    live = child(SECRET, await ctx.management.get(SECRET, namespace, name))
    if live is not None and not live.metadata.owner_references and ctx.marks.own(live.metadata):
        await guard.check()
        await ctx.management.delete(SECRET, namespace, name, live.metadata.uid)


async def _remaining(ctx: DatabaseContext) -> Removing:
    """The remaining children, determined without a write or a call to OpenBao."""
    async with ctx.projection_over(await _around(ctx)) as projection:
        await asyncio.gather(
            *(_if_served(ctx, projection.list(ctx.plane.namespace, (resource,))) for resource in _BESIDE_THE_PLANE),
            _if_served(ctx, projection.list(ctx.plane.keystone_namespace, (DATABASE,))),
            projection.get(manifests.delivered(ctx.order)),
        )
        removing = await projection.drive(lambda seen: _decided(ctx, seen))
    return replace(removing, left=await _explained(ctx, removing.left, projection.seen))


async def _explained(ctx: DatabaseContext, left: tuple[str, ...], seen: Seen) -> tuple[str, ...]:
    """Adds the MariaDB's state while a Database is left."""
    if not removal.own_databases(ctx.marks, seen):
        return left
    keystone = (await _around(ctx))[DATABASE]
    server = await _if_served(ctx, keystone.get(MARIADB, ctx.plane.keystone_namespace, ctx.order.mariadb))
    return (*left, *removal.unready_server(child(MARIADB, server)))


def _decided(
    ctx: DatabaseContext,
    seen: Seen,
    children: tuple[Children, ...] = removal.CHILDREN,
    *,
    schema: Schema = Schema.UNKEYED,
) -> Removing:
    marks = manifests.marks(ctx.inputs.ref, ctx.inputs.order.uid)
    return removal.decide_teardown(ctx.spec, marks, ctx.inputs.plane, seen, children, schema)


async def _around(ctx: DatabaseContext) -> Elsewhere:
    """The clusters of the kinds that may be outside the management cluster."""
    cluster = ctx.inputs.plane.keystone_cluster if ctx.inputs.plane else ""
    try:
        keystone = await ctx.clusters.get(cluster)
    except (Unregistered, BadKubeconfig) as error:
        raise ClusterError(f"reaching Keystone's cluster {cluster}", 0, "Unregistered", str(error)) from None
    return {DATABASE: keystone, SECRET: ctx.home}


async def withdraw(ctx: DatabaseContext, bao: Bao | None, guard: WriteGuard, seconds: float = 60.0) -> bool:
    """Revokes the role's leases, which drops its SQL users, and only then deletes the role.

    Returns False if the client certificate is gone or OpenBao's address is unknown.
    """
    namespace = ctx.inputs.order.plane_namespace
    role = manifests.role_name(ctx.inputs.ref, namespace)
    client = await ctx.management.get(SECRET, namespace, CLIENT)
    if bao is None or not complete(client):
        return False
    try:
        async with trusted(ctx), ctx.openbao.session(bao, values(client), until(guard, seconds)) as session:
            await guard.check()
            await session.revoke(role)
            await guard.check()
            await session.delete_role(role)
            checking = manifests.checking_role_name(ctx.inputs.ref, namespace)
            if await session.read_role(checking) is not None:  # left by an interrupted check
                await session.delete_role(checking)
    except UsersStay:
        raise
    except OpenBaoError as error:
        text = f'removing OpenBao database role "{role}": {error}'
        raise OpenBaoError(text, error.status, transient=error.transient) from None
    return True


def _to_be_withdrawn(ctx: DatabaseContext) -> str:
    """The text is the same on every attempt, because each change would cause a status write."""
    role = manifests.role_name(ctx.inputs.ref, ctx.inputs.order.plane_namespace)
    return (
        f'OpenBao database role "{role}" to be removed, whose users cannot be dropped while the MariaDB does not'
        f" answer; if it is gone for good, run `bao lease revoke -force -prefix {creds_path(role)}`"
    )


async def _fate(ctx: DatabaseContext, claimed: Claimed) -> tuple[Schema, str]:
    """What becomes of the schema, and the key of its claim."""
    claim = await claim_of(ctx, claimed.name)
    return removal.decide_schema(ctx.inputs.ref, ctx.inputs.order, claim), claim.key if claim else ""


async def _drop(
    ctx: DatabaseContext,
    bao: Bao | None,
    guard: WriteGuard,
    claimed: Claimed,
    schema: Schema,
    key: str,
    seconds: float = 60.0,
) -> Schema:
    """Drops the schema if the server confirms the key. Returns `KEPT` or `RELEASED`."""
    order, goes = ctx.inputs.order, schema is Schema.DROP
    server = await claimed.cluster.get(MARIADB, claimed.namespace, claimed.mariadb)
    if server is None or server["metadata"].get("deletionTimestamp"):
        return Schema.RELEASED  # gone with all its schemas, or going
    more = {**ctx.log, "schema": ctx.schema_name}
    if bao is None:
        _log.warning("a schema is kept because its owner cannot be checked without OpenBao", extra=more)
        return Schema.KEPT
    role = dropping(ctx.schema_name, key, claimed.namespace, with_data=goes)
    client = values(await ctx.management.get(SECRET, order.plane_namespace, CLIENT))
    async with ctx.openbao.session(bao, client, until(guard, seconds)) as session:
        await guard.check()
        name = manifests.asking_role_name(ctx.inputs.ref, order.plane_namespace)
        try:
            dropped = await session.run(name, role)
        except OpenBaoError as error:
            if not error.closed or order.status.get("roleName"):
                raise
            _log.info("no schema was ever claimed: %s", error, extra=more)  # the claim was refused in the same way
            return Schema.KEPT
        if not dropped and not goes and await session.run(name, owning(ctx.schema_name, key, claimed.namespace)):
            return Schema.KEPT  # it has tables
        if not dropped and goes and claimed.created:
            dropped = await session.run(name, clearing(ctx.schema_name, claimed.namespace))
    _log.info("schema dropped" if dropped else "a schema is left alone because it is not the order's", extra=more)
    return Schema.RELEASED


def _log_withdrawal(ctx: DatabaseContext, bao: Bao | None, *, withdrawn: bool) -> None:
    role = manifests.role_name(ctx.inputs.ref, ctx.inputs.order.plane_namespace)
    if withdrawn:
        _log.info("leases revoked and role deleted", extra={**ctx.log, "role": role})
        return
    why = "the OpenBao client certificate is gone" if bao else "no secret store has OpenBao's address"
    text = f'{why}; database role "{role}" stays in OpenBao'
    _log.warning(text, extra=ctx.log)


async def _fail_open(ctx: DatabaseContext, guard: WriteGuard) -> None:
    """Removal without a plane. The children supply the locations. Each action runs once and blocks no other."""
    bao: Bao | None = None
    claimed: Claimed | None = None
    schema, key = Schema.KEPT, ""
    await guard.check()
    with holding_nothing(ctx.log):
        bao = await _withdrawn_late(ctx, guard)
    with holding_nothing(ctx.log):
        claimed = await _claim_left(ctx)
        if claimed is not None:
            schema, key = await _fate(ctx, claimed)
    for children in (removal.FETCHES, DELIVERED_SECRET):
        with holding_nothing(ctx.log):
            await _sweep(ctx, children, schema)
    with holding_nothing(ctx.log):
        # The new policy wakes mariadb-operator, which would create the schema again right after the drop.
        await _sweep(ctx, removal.DATABASES, schema, waits=bao is not None and schema in _DROPS)
    if claimed is not None and schema in _DROPS:
        wanted, schema = schema, Schema.KEPT
        with holding_nothing(ctx.log):
            try:
                schema = await _drop(ctx, bao, guard, claimed, wanted, key, _WITHOUT_PLANE_SECONDS)
            except OpenBaoError as error:
                _log.error("the ControlPlane is gone, and a schema is kept: %s", error, extra=ctx.log)
    with holding_nothing(ctx.log):
        await _sweep(ctx, removal.GENERATORS, schema)  # last, because a retry needs it to find OpenBao
    with holding_nothing(ctx.log):
        await _drop_claims(ctx, guard, claimed.name if claimed else "", schema)
    _log.warning("the ControlPlane is gone: the children's deletes are issued, not waited for", extra=ctx.log)


async def _withdrawn_late(ctx: DatabaseContext, guard: WriteGuard) -> Bao | None:
    """Removes leases and role, and returns OpenBao's address on success. A short limit leaves time for the deletes."""
    bao = await issuer_of(ctx)
    try:
        withdrawn = await withdraw(ctx, bao, guard, _WITHOUT_PLANE_SECONDS)
    except OpenBaoError as error:
        _log.error("the ControlPlane is gone, and OpenBao leases may be left: %s", error, extra=ctx.log)
        return None
    _log_withdrawal(ctx, bao, withdrawn=withdrawn)
    return bao if withdrawn else None


async def _claim_left(ctx: DatabaseContext) -> Claimed | None:
    """The schema's claim, derived from the order's Database."""
    order, marks = ctx.inputs.order, manifests.marks(ctx.inputs.ref, ctx.inputs.order.uid)
    for live in (await ctx.management.list(DATABASE, order.plane_namespace, labels=marks.labels))["items"]:
        found = child(DATABASE, live)
        if found is not None and marks.sweeps(DATABASE, found.metadata):
            place, server = found.metadata.namespace, (found.spec.get("mariaDbRef") or {}).get("name", "")
            name = manifests.claim_of(order.plane_key, "", place, server, ctx.schema_name)
            return Claimed(name, ctx.management, place, server, created=True)
    return None


async def _sweep(ctx: DatabaseContext, children: Children, schema: Schema, *, waits: bool = False) -> None:
    """Issues the deletes of these children.

    waits  give their controller a few seconds to release them
    """

    def decide(seen: Seen) -> Removing:
        removing = _decided(ctx, seen, (children,), schema=schema)
        return replace(removing, linger=waits and bool(removing.left))

    async with ctx.projection_over({SECRET: ctx.home}) as projection:
        if children is DELIVERED_SECRET:
            await projection.get(delivered_reference(ctx.inputs.ref))
        else:
            await projection.list(ctx.inputs.order.plane_namespace, (children.resource,))
        await projection.drive(decide)


async def _drop_claims(ctx: DatabaseContext, guard: WriteGuard, claim: str, schema: Schema) -> None:
    """Releases the schema's name, unless the order's schema is retained.

    A retained schema stays claimed, so that a re-created order gets it back, but the claim loses its child labels. An
    order taken over from CobaltCore creates that claim now.
    """
    await guard.check()
    cluster, order, namespace = ctx.management, ctx.inputs.ref, ctx.inputs.order.plane_namespace
    labels = manifests.marks(order, "").labels
    if claim:
        kept = schema is Schema.KEPT
        if kept:
            holder = await claims.claim(cluster, namespace, claim, order.workflow_id, labels)
        else:
            holder = await claims.holder_of(cluster, namespace, claim)
        if holder == order.workflow_id:
            await claims.relabel(cluster, namespace, claim, dict.fromkeys(labels) if kept else labels)
    await claims.drop(cluster, namespace, labels)


async def _if_served(ctx: DatabaseContext, reading: Awaitable[Answer]) -> Answer | None:
    """Returns None for an unserved kind if the plane issues no credentials. Otherwise `NotServed` is raised.

    Such a plane may run without External Secrets and mariadb-operator, so the object cannot exist.
    """
    try:
        return await reading
    except NotServed:
        if ctx.plane.issues_credentials:
            raise
        return None
