"""Drops or keeps the schema of a deleted MariaDBDatabase, and releases or keeps its claim."""

from __future__ import annotations

import logging
from dataclasses import dataclass
from functools import partial

from activities.clients.errors import OpenBaoError
from activities.clients.kube.cluster import ClusterReader
from activities.clients.openbao.sessions import SessionReader
from activities.kinds.mariadbdatabase.context import (
    DatabaseContext,
    open_session,
    read_claim,
    read_client_certificate,
    recorded_mariadb_name,
)
from activities.kinds.mariadbdatabase.revocation import is_sql_forbidden
from activities.kinds.mariadbdatabase.servers import ReplicatedServers
from activities.projection import claims
from workflows.api.kinds import MARIADB
from workflows.api.openbao import OpenBaoAddress
from workflows.delivery.database_engine import Role
from workflows.mariadbdatabase import manifests, removal, schema
from workflows.mariadbdatabase.removal import SchemaDisposition
from workflows.reconcile.naming import prefix_claim_name
from workflows.reconcile.observed import Observed

_log = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class SchemaRemoval:
    """The location of a deleted order's schema, and whether to drop it (`disposition`).

    cluster, namespace, mariadb  locate the MariaDB that has it
    claim_name                   the name of the Lease that claims it
    key                          the comment that marks it as the order's own on the server; empty if it has none
    had_database                 the order has had a Database, so mariadb-operator may have created the schema
    is_unclaimed                 the order has a Database and no claim, as after a takeover from CobaltCore
    """

    cluster: ClusterReader
    namespace: str
    mariadb: str
    claim_name: str
    key: str
    had_database: bool
    disposition: SchemaDisposition
    servers: ReplicatedServers
    is_unclaimed: bool = False


async def find_schema(ctx: DatabaseContext, cluster: ClusterReader, observed: Observed) -> SchemaRemoval | None:
    """Locates the order's schema, and decides whether to drop it. None if ControlPlane and Database are both gone."""
    order = ctx.inputs.order
    if ctx.inputs.plane is not None:
        namespace = ctx.plane.keystone_namespace
        mariadb = ctx.order.mariadb
        claim_name = manifests.claim(ctx.order)
        had_database = bool(ctx.status.database_name or observed.get(manifests.database(ctx.order)))
    else:
        # Without the ControlPlane, only the Database still names the MariaDB.
        databases = removal.own_databases(ctx.marks, observed)
        if databases:
            mariadb = (databases[0].spec.get("mariaDbRef") or {}).get("name", "")
        elif not (mariadb := recorded_mariadb_name(ctx)):
            return None
        namespace = order.plane_namespace
        claim_name = manifests.claim_of(order.plane_key, "", namespace, mariadb, ctx.schema_name)
        had_database = True

    claim = await read_claim(ctx, claim_name)
    return SchemaRemoval(
        cluster=cluster,
        namespace=namespace,
        mariadb=mariadb,
        claim_name=claim_name,
        key=claim.key if claim else "",
        had_database=had_database,
        disposition=removal.decide_schema_disposition(ctx.inputs.ref, order, claim),
        servers=await ReplicatedServers.read(ctx),
        is_unclaimed=claim is None and bool(removal.own_databases(ctx.marks, observed)),
    )


async def drop_schema(
    ctx: DatabaseContext, openbao_address: OpenBaoAddress | None, removal: SchemaRemoval
) -> SchemaDisposition:
    """Drops the schema if the server confirms that it is the order's own. Returns `KEPT` or `RELEASED`.

    openbao_address  None if the order's users could not be revoked
    """
    server = await removal.cluster.get(MARIADB, removal.namespace, removal.mariadb)
    if server is None or server["metadata"].get("deletionTimestamp"):
        # The MariaDB is gone or being deleted, and the schema is deleted with it.
        return SchemaDisposition.RELEASED
    if openbao_address is None:
        _log.warning("schema not dropped because its owner cannot be checked without OpenBao", extra=_log_fields(ctx))
        return SchemaDisposition.KEPT
    client = await read_client_certificate(ctx)
    async with open_session(ctx, openbao_address, client) as session:
        return await _drop(ctx, session, removal)


async def _drop(ctx: DatabaseContext, session: SessionReader, removal: SchemaRemoval) -> SchemaDisposition:
    name = ctx.schema_name
    role_name = manifests.claiming_role_name(ctx.inputs.ref, ctx.inputs.order.plane_namespace)
    with_data = removal.disposition is SchemaDisposition.DROP

    async def run(operation: str, role: Role) -> bool:
        return await ctx.once(operation, partial(ctx.writer.run, session, role_name, role))

    try:
        dropped = await run("drop", schema.drop_script(name, removal.key, removal.namespace, with_data=with_data))
    except OpenBaoError as error:
        if not error.closed or ctx.status.role_name:
            raise
        # The database connection rejects this order's OpenBao role, and the status records no role, so the order
        # never created a schema.
        _log.info("nothing to drop, because the order never created a schema: %s", error, extra=_log_fields(ctx))
        return SchemaDisposition.KEPT

    # The drop fails in the same way if the schema has another owner and if it has tables, so check the owner.
    if not dropped and not with_data:
        is_ours = await run("check the owner", schema.check_not_foreign_script(name, removal.key, removal.namespace))
        if is_ours:
            # The schema is this order's and has tables, so its name stays claimed.
            return SchemaDisposition.KEPT
    if not dropped and with_data and removal.had_database:
        # After a manual drop, mariadb-operator creates the schema again, without the order's key as its comment.
        dropped = await run("drop if empty", schema.drop_recreated_script(name, removal.namespace))
    if dropped and removal.had_database:
        await clean_up_dropped_schema(ctx, session, removal)
    if dropped:
        _log.info("schema dropped", extra=_log_fields(ctx))
    elif removal.had_database:
        _log.warning("schema not dropped because its ownership comment is missing", extra=_log_fields(ctx))
    else:
        _log.info("schema not dropped because it is not owned by this order", extra=_log_fields(ctx))
    return SchemaDisposition.RELEASED


async def clean_up_dropped_schema(ctx: DatabaseContext, session: SessionReader, removal: SchemaRemoval) -> None:
    """Drops the locked users of a schema that is gone, and stops an event that has started just before the drop.

    A rejected statement does not block the deletion, because the same cleanup runs before the next schema of this name
    is created.
    """
    await removal.servers.close_leftovers(session, ctx.schema_name, removal.namespace)
    try:
        cleanup = schema.cleanup_script(ctx.schema_name, removal.namespace)
        await ctx.once("free the name", partial(ctx.writer.run, session, ctx.checking_role_name, cleanup))
    except OpenBaoError as error:
        if not is_sql_forbidden(error):
            raise


async def claim_schema_of_database(ctx: DatabaseContext, removal: SchemaRemoval) -> None:
    """Claims the schema of an order that was taken over from CobaltCore, while its Database still proves ownership.

    Such a schema has no key, so its claim has none either.
    """
    if not removal.is_unclaimed:
        return
    namespace = ctx.inputs.order.plane_namespace
    await claims.claim(ctx.writer, namespace, removal.claim_name, ctx.inputs.ref.workflow_id, ctx.marks.labels)


async def release_or_retain_claims(ctx: DatabaseContext, claim_name: str, disposition: SchemaDisposition) -> None:
    """Deletes the order's claims.

    If `disposition` is `KEPT`, the schema's claim stays, so a re-created order gets it back.

    Claims are deleted by the order's labels, so those labels are first removed from the claim that stays.
    """
    namespace = ctx.inputs.order.plane_namespace
    order_id = ctx.inputs.ref.workflow_id
    labels = ctx.marks.labels
    if disposition is SchemaDisposition.KEPT:
        # Give a missing claim a key, because without one the next order of this name would accept any schema.
        keyed = {**labels, manifests.SCHEMA_KEY: ctx.inputs.order.uid}
        if await claims.claim(ctx.writer, namespace, claim_name, order_id, keyed) == order_id:
            await claims.relabel(ctx.writer, namespace, claim_name, dict.fromkeys(labels))
    elif await claims.holder_of(ctx.management, namespace, claim_name) == order_id:
        # Restore the labels, so that the claim is deleted below. It has none if an earlier order of
        # this name retained the schema.
        await claims.relabel(ctx.writer, namespace, claim_name, labels)
    await release_schema_claims(ctx)


async def release_schema_claims(ctx: DatabaseContext) -> None:
    """Deletes the claims that have the order's labels, except for the Leases that the teardown still needs."""
    ref = ctx.inputs.ref
    keep = (manifests.unrevoked_name(ref), manifests.journal_name(ref), prefix_claim_name(ctx.marks.prefix))
    await claims.drop(ctx.writer, ctx.inputs.order.plane_namespace, ctx.marks.labels, keep=keep)


async def add_key(ctx: DatabaseContext, claim_name: str) -> None:
    """Adds a schema key to a claim that remains after its schema was dropped.

    Without a key, the next order of this name would treat any schema of that name as its own.
    """
    order = ctx.inputs.order
    if await claims.holder_of(ctx.management, order.plane_namespace, claim_name) == ctx.inputs.ref.workflow_id:
        await claims.relabel(ctx.writer, order.plane_namespace, claim_name, {manifests.SCHEMA_KEY: order.uid})


def _log_fields(ctx: DatabaseContext) -> dict[str, str]:
    return {**ctx.log, "schema": ctx.schema_name}
