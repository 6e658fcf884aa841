"""Finds a MariaDBDatabase's schema, server and users in its children, its claim and its teardown's record."""

import logging
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime

from activities.api.child import Child
from activities.api.decision import parse_child
from activities.api.kinds import DATABASE, LEASE, MARIADB, SECRET, VAULT_DYNAMIC_SECRET, Kind
from activities.api.meta import Meta
from activities.api.secret import decode_secret_data
from activities.api.times import parse_rfc3339, rfc3339
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Object
from activities.engine import claims
from activities.kinds.mariadbdatabase import manifests
from activities.kinds.mariadbdatabase.removal import DATABASES
from activities.kinds.mariadbdatabase.sql import DatabaseUsers, SchemaName
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext, keystone_cluster, read_claim

_log = logging.getLogger(__name__)


# -- the teardown's record ---------------------------------------------------------------------------------------------
# The memory of a MariaDBDatabase's teardown: a Lease beside the ControlPlane, with the suffix `-unrevoked`.
#
# The teardown deletes the OpenBao role and the children that show what the order has. It first copies those facts into
# this record, because it still needs them afterward, and because a tenant can write the order's spec and status. An
# order that has neither a role nor children gets no record, so its teardown revokes nothing in MariaDB.
#
# The record is deleted with the last child. If the users could not be revoked, it outlasts the order instead, so that
# `revoke` and the doctor find them. The next teardown of an order with that name then deletes it.

_SCHEMA = "c5c3.io/unrevoked-schema"
_MARIADB = "c5c3.io/mariadb"
_FETCHED_USER = "c5c3.io/fetched-user"
_CHILDREN_OF = "c5c3.io/children-of"
_WAITS_UNTIL = "c5c3.io/waits-until"
_MISSING_SINCE = "c5c3.io/certificate-missing-since"


@dataclass(frozen=True, kw_only=True)
class TeardownRecord:
    """What an order had when it was deleted.

    schema         the schema to which its users have access, if known
    mariadb        the name of the MariaDB with that schema
    fetched_user   the database user that External Secrets has fetched last
    children_of    the order's uid if it had a Database or a generator. A later order of this name has another uid
    missing_since  since when the users cannot be revoked, because the client certificate for OpenBao is missing
    waits_until    the end of the wait for a server that has not confirmed the revocation
    """

    schema: SchemaName | None = None
    mariadb: str = ""
    fetched_user: bytes = b""
    children_of: str = ""
    missing_since: datetime | None = None
    waits_until: datetime | None = None


async def read_record(ctx: DatabaseContext) -> TeardownRecord | None:
    lease = await ctx.read_once(ctx.management, *_location(ctx))
    if lease is None:
        return None
    annotations = lease["metadata"].get("annotations") or {}
    record = TeardownRecord(
        schema=SchemaName.parse(annotations.get(_SCHEMA)),
        mariadb=annotations.get(_MARIADB, ""),
        children_of=annotations.get(_CHILDREN_OF, ""),
        missing_since=parse_rfc3339(annotations.get(_MISSING_SINCE, "")),
        waits_until=parse_rfc3339(annotations.get(_WAITS_UNTIL, "")),
    )
    with suppress(ValueError):
        record = replace(record, fetched_user=bytes.fromhex(annotations.get(_FETCHED_USER, "")))
    return record


async def save_record(ctx: DatabaseContext, record: TeardownRecord) -> None:
    """Writes the record if it has changed. If that fails, `read_record` still returns it in this activity."""
    if record == await read_record(ctx):
        return
    _, namespace, name = _location(ctx)
    annotations = {
        _SCHEMA: record.schema or "",
        _MARIADB: record.mariadb,
        _FETCHED_USER: record.fetched_user.hex(),
        _CHILDREN_OF: record.children_of,
        _MISSING_SINCE: rfc3339(record.missing_since) if record.missing_since else "",
        _WAITS_UNTIL: rfc3339(record.waits_until) if record.waits_until else "",
    }
    uid = await _stored_uid(ctx)
    change: Object = {"metadata": {"uid": uid, "annotations": annotations}}
    ctx.replace_read(ctx.management, *_location(ctx), change)
    if uid:
        await ctx.writer.patch(LEASE, namespace, name, change)
        return
    manifest = claims.manifest(namespace, name, ctx.inputs.ref.workflow_id, ctx.marks.labels, annotations)
    lease = await ctx.writer.create(LEASE, manifest)
    ctx.replace_read(ctx.management, *_location(ctx), lease)


async def delete_record(ctx: DatabaseContext) -> None:
    if uid := await _stored_uid(ctx):
        await ctx.writer.delete(*_location(ctx), uid)
    ctx.replace_read(ctx.management, *_location(ctx), None)


async def _stored_uid(ctx: DatabaseContext) -> str:
    lease = await ctx.read_once(ctx.management, *_location(ctx))
    return str(lease["metadata"]["uid"]) if lease else ""


def _location(ctx: DatabaseContext) -> tuple[Kind, str, str]:
    return LEASE, ctx.inputs.order.plane_namespace, manifests.unrevoked_name(ctx.inputs.ref)


# -- evidence ----------------------------------------------------------------------------------------------------------
# Finds a MariaDBDatabase's schema, server and users in its children, its claim and the record of its teardown.
#
# The order's spec and status prove none of these, because a tenant can write both on its own cluster.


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
