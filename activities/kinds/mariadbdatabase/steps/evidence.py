"""Finds a MariaDBDatabase's schema, server and users in its children, its claim and the record of its teardown.

The order's spec and status prove none of these, because a tenant can write both on its own cluster.
"""

import logging
from contextlib import suppress
from dataclasses import replace

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import DATABASE, MARIADB, SECRET, VAULT_DYNAMIC_SECRET, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Object
from activities.kinds.mariadbdatabase import manifests
from activities.kinds.mariadbdatabase.removal import DATABASES
from activities.kinds.mariadbdatabase.sql import DatabaseUsers, SchemaName
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext, keystone_cluster, read_claim
from activities.kinds.mariadbdatabase.steps.record import TeardownRecord, read_record, save_record

_log = logging.getLogger(__name__)


async def read_own_database(ctx: DatabaseContext) -> Child | None:
    """Returns the order's Database. Raises `ClusterError` if Keystone's cluster is unreachable."""
    cluster = await keystone_cluster(ctx)
    with suppress(NotServed):
        # List the Database by name, because the worker lacks the `get` permission for Databases.
        listed = await cluster.list(DATABASE, ctx.namespace_of(DATABASES), name=manifests.database_name(ctx.inputs.ref))
        for raw in listed["items"]:
            database = parse_child(DATABASE, raw)
            if ctx.marks.owns(database.metadata):
                return database
    return None


async def mariadb_name(ctx: DatabaseContext) -> str:
    """Returns the name of the ControlPlane's MariaDB, or an empty string if it is unknown."""
    if plane := ctx.inputs.plane:
        return plane.database.cluster_ref.name if plane.database else ""
    record = await read_record(ctx)
    if record is not None and record.mariadb:
        return record.mariadb
    database = await read_own_database(ctx)
    return manifests.mariadb_of(database) if database else ""


async def claim_name(ctx: DatabaseContext, schema: SchemaName) -> str:
    """Returns the name of the Lease that claims this schema on the order's MariaDB."""
    plane = ctx.inputs.plane
    cluster = plane.keystone_cluster if plane else ""
    mariadb = await mariadb_name(ctx)
    return manifests.claim_of(ctx.inputs.order.plane_key, cluster, ctx.namespace_of(DATABASES), mariadb, schema)


async def claimed_schema(ctx: DatabaseContext) -> SchemaName | None:
    """Returns the schema that the spec names, if the order holds the claim on it."""
    schema = SchemaName.parse(ctx.wanted_schema)
    claim = await read_claim(ctx, await claim_name(ctx, schema)) if schema else None
    return schema if claim is not None and claim.holder == ctx.inputs.ref.workflow_id else None


async def own_users(ctx: DatabaseContext, schema: SchemaName | None, keystone_namespace: str) -> DatabaseUsers:
    """Identifies the order's users. Only the fetched user counts if another order has claimed the schema by now."""
    claim = await read_claim(ctx, await claim_name(ctx, schema)) if schema else None
    if claim is not None and claim.holder != ctx.inputs.ref.workflow_id:
        schema = None
    return DatabaseUsers(schema, await fetched_user(ctx), keystone_namespace)


async def fetched_user(ctx: DatabaseContext) -> bytes:
    """Returns the name of the database user that External Secrets has fetched last. It is empty if that is unknown."""
    name = manifests.credentials_name(ctx.inputs.ref)
    secret = await ctx.read_once(ctx.management, SECRET, ctx.inputs.order.plane_namespace, name)
    if user := decode_secret_data(secret).get("username"):
        return user
    # The Secret is deleted with the ExternalSecret, but the teardown closes the user's connections after that too.
    record = await read_record(ctx)
    return record.fetched_user if record else b""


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
        schema = granted or await claimed_schema(ctx) or record.schema
    record = replace(
        record,
        schema=schema,
        mariadb=manifests.mariadb_of(database) if database else await mariadb_name(ctx),
        fetched_user=await fetched_user(ctx),
        children_of=uid if has_children else record.children_of,
    )
    try:
        await save_record(ctx, record)
    except ClusterError as error:
        if error.transient:
            raise
        # A terminating namespace accepts no new Lease, and that must not block the revocation.
        _log.warning("the teardown continues without saving its record: %s", error, extra=ctx.log)


async def possible_users(ctx: DatabaseContext) -> DatabaseUsers | None:
    """Returns None if the order had no users, its MariaDB is gone, or another order has claimed its schema."""
    record = await read_record(ctx)
    if record is None or await read_server(ctx) is None:
        return None
    db_users = await own_users(ctx, record.schema, ctx.namespace_of(DATABASES))
    return db_users if db_users.are_known and db_users.schema == record.schema else None


async def read_server(ctx: DatabaseContext) -> Object | None:
    """Returns the MariaDB. None if it is gone or being deleted, because its schemas and users are deleted with it."""
    name = await mariadb_name(ctx)
    if not name:
        return None
    server = await _read_if_installed(ctx, MARIADB, ctx.namespace_of(DATABASES), name)
    return None if server is None or server["metadata"].get("deletionTimestamp") else server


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
