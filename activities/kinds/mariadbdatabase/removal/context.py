"""What the compensations of a MariaDBDatabase share: their context, and the facts in the teardown's record."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Object
from activities.kinds.mariadbdatabase import evidence
from activities.kinds.mariadbdatabase.context import DatabaseContext, keystone_cluster
from activities.kinds.mariadbdatabase.record import TeardownRecord, read_record, save_record
from activities.step.context import StepContext
from workflows.api.child import Child
from workflows.api.kinds import MARIADB, VAULT_DYNAMIC_SECRET, Kind
from workflows.api.meta import Meta
from workflows.mariadbdatabase import manifests
from workflows.mariadbdatabase.identifiers import SchemaName
from workflows.mariadbdatabase.removal import DATABASES, FETCHES, GENERATORS
from workflows.mariadbdatabase.users import DatabaseUsers

log = logging.getLogger(__package__)


async def removal_context(step_context: StepContext) -> DatabaseContext:
    """Returns the context of a compensation. Unless it is read-only, it has the journal that they all share."""
    ctx = DatabaseContext.from_context(step_context)
    return ctx if ctx.read_only else await ctx.resuming("deletion")


async def update_record(
    ctx: DatabaseContext, *, granted: SchemaName | None = None, database: Child | None = None
) -> None:
    """Records what the order has. Call it before deleting the OpenBao role, which has `granted`, or the Database."""
    has_children = database is not None or await _has_generator(ctx)
    if not has_children and granted is None:
        return
    record = await read_record(ctx) or TeardownRecord()
    uid = ctx.inputs.order.uid
    if database is not None:
        schema = manifests.declared_schema(database)
    elif record.children_of == uid:
        schema = record.schema
    else:
        schema = granted or await evidence.claimed_schema(ctx) or record.schema
    record = replace(
        record,
        schema=schema,
        mariadb=manifests.mariadb_of(database) if database else await evidence.mariadb_name(ctx),
        fetched_user=await evidence.fetched_user(ctx),
        children_of=uid if has_children else record.children_of,
    )
    try:
        await save_record(ctx, record)
    except ClusterError as error:
        if error.transient:
            raise
        # A terminating namespace accepts no new Lease, and that must not block the revocation.
        log.warning("the teardown continues without saving its record: %s", error, extra=ctx.log)


async def possible_users(ctx: DatabaseContext) -> DatabaseUsers | None:
    """Returns None if the order had no users, its MariaDB is gone, or another order has claimed its schema."""
    record = await read_record(ctx)
    if record is None or await read_server(ctx) is None:
        return None
    db_users = await evidence.own_users(ctx, record.schema, ctx.namespace_of(DATABASES))
    return db_users if db_users.are_known and db_users.schema == record.schema else None


async def read_server(ctx: DatabaseContext) -> Object | None:
    """Returns the MariaDB. None if it is gone or being deleted, because its schemas and users are deleted with it."""
    name = await evidence.mariadb_name(ctx)
    if not name:
        return None
    server = await _read_if_installed(ctx, MARIADB, ctx.namespace_of(DATABASES), name)
    return None if server is None or server["metadata"].get("deletionTimestamp") else server


def optional_kinds(ctx: DatabaseContext) -> Sequence[Kind]:
    """Returns the kinds of children for which a missing CRD means that none are left."""
    return () if ctx.needs_operators else (FETCHES.resource, GENERATORS.resource, DATABASES.resource)


async def _has_generator(ctx: DatabaseContext) -> bool:
    name = manifests.credentials_name(ctx.inputs.ref)
    generator = await _read_if_installed(ctx, VAULT_DYNAMIC_SECRET, ctx.inputs.order.plane_namespace, name)
    return generator is not None and ctx.marks.owns(Meta.model_validate(generator["metadata"]))


async def _read_if_installed(ctx: DatabaseContext, kind: Kind, namespace: str, name: str) -> Object | None:
    cluster = await keystone_cluster(ctx) if kind == MARIADB else ctx.management
    try:
        return await ctx.read_once(cluster, kind, namespace, name)
    except NotServed:
        if ctx.needs_operators:
            raise
        return None
