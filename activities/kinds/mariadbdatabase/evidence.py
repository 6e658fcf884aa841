"""Finds a MariaDBDatabase's schema, server and users in its children, its claim and the record of its teardown."""

from __future__ import annotations

from contextlib import suppress

from activities.clients.errors import NotServed
from activities.kinds.mariadbdatabase.context import DatabaseContext, decode_secret_data, keystone_cluster, read_claim
from activities.kinds.mariadbdatabase.record import read_record
from workflows.api.child import Child
from workflows.api.kinds import DATABASE, SECRET
from workflows.mariadbdatabase import manifests
from workflows.mariadbdatabase.identifiers import SchemaName
from workflows.mariadbdatabase.removal import DATABASES
from workflows.mariadbdatabase.users import DatabaseUsers
from workflows.reconcile.observed import parse_child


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
