"""Finds the schema of a deleted MariaDBDatabase, drops it, and releases or keeps its claim."""

import logging
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from activities.api.children.model import Child
from activities.api.children.naming import prefix_claim_name
from activities.api.kubernetes.kinds import LEASE
from activities.api.orders import origin
from activities.api.planes.openbao import Role
from activities.clients.errors import OpenBaoError
from activities.clients.openbao.sessions import SessionReader
from activities.engine import claims
from activities.kinds.mariadbdatabase import manifests, removal, sql
from activities.kinds.mariadbdatabase.removal import DATABASES, SchemaDisposition, SchemaProgress
from activities.kinds.mariadbdatabase.sql import SchemaKey, SchemaName
from activities.kinds.mariadbdatabase.steps import evidence
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext, new_key_labels, read_claim
from activities.kinds.mariadbdatabase.steps.openbao import OpenBaoUnusable, usable_openbao
from activities.kinds.mariadbdatabase.steps.record import read_record
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from activities.kinds.mariadbdatabase.steps.revocation import is_sql_forbidden

_log = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class DeletedSchema:
    """The schema of a deleted order, and whether to drop it (`disposition`).

    name          None if neither children nor a claim show that the order has a schema
    claim_name    the name of the Lease that claims it; empty if it is unknown
    key           the comment that marks it as the order's own on the server, if it has one
    had_children  the order had a Database or a generator, so mariadb-operator may have created the schema
    is_unclaimed  the order has a Database and no claim, as after a takeover from CobaltCore
    """

    name: SchemaName | None
    claim_name: str
    key: SchemaKey | None
    had_children: bool
    disposition: SchemaDisposition
    servers: ReplicatedServers
    is_unclaimed: bool = False


async def find_schema(ctx: DatabaseContext, *, has_database: bool) -> DeletedSchema:
    """Takes the schema from the teardown's record or the order's claim, and decides whether to drop it."""
    record = await read_record(ctx)
    had_children = record is not None and record.children_of == ctx.inputs.order.uid
    name = record.schema if record and had_children else await evidence.claimed_schema(ctx)
    claim_name = await evidence.claim_name(ctx, name) if name and await evidence.mariadb_name(ctx) else ""
    claim = await read_claim(ctx, claim_name) if claim_name else None
    is_edited = name != ctx.wanted_schema
    if had_children and claim is None and claim_name and (other := await _labelled_claim(ctx)):
        # The children were created for another ControlPlane than the one that the spec names now.
        claim_name, claim, is_edited = other, await read_claim(ctx, other), True
    return DeletedSchema(
        name=name,
        claim_name=claim_name,
        key=claim.key if claim else None,
        had_children=had_children,
        disposition=removal.decide_schema_disposition(
            ctx.inputs.ref, ctx.inputs.order, claim, had_children=had_children, is_edited=is_edited
        ),
        servers=await ReplicatedServers.read(ctx),
        is_unclaimed=has_database and claim is None and bool(claim_name),
    )


async def _labelled_claim(ctx: DatabaseContext) -> str:
    """Returns the name of a schema's claim with the order's labels, or an empty string."""
    labels = {**ctx.marks.labels, manifests.SCHEMA_KEY: None}
    listed = await ctx.management.list(LEASE, ctx.inputs.order.plane_namespace, labels=labels)
    return next((str(lease["metadata"]["name"]) for lease in listed["items"]), "")


# -- the schema --------------------------------------------------------------------------------------------------------


async def drop_schema(ctx: DatabaseContext, deleted: DeletedSchema, *, is_revoked: bool) -> SchemaProgress:
    """Drops the schema if the server confirms that it is the order's own, and its users are revoked."""
    if await evidence.read_server(ctx) is None:
        return SchemaProgress.DROPPED

    fields = {**ctx.log, "schema": deleted.name}
    if not is_revoked:
        _log.warning("schema not dropped because its owner cannot be checked without OpenBao", extra=fields)
        return SchemaProgress.NOT_DROPPED
    try:
        async with usable_openbao(ctx) as session:
            result = await _drop(ctx, session, deleted)
    except OpenBaoUnusable as cause:
        _log.error("the schema was kept: %s", cause, extra=fields)
        return SchemaProgress.NOT_DROPPED
    return SchemaProgress.NOT_DROPPED if result is SchemaDisposition.KEPT else SchemaProgress.DROPPED


async def _drop(ctx: DatabaseContext, session: SessionReader, deleted: DeletedSchema) -> SchemaDisposition:
    """Returns `KEPT` if the order's schema still exists, and otherwise `RELEASED`."""
    name, key = deleted.name, deleted.key
    if name is None or key is None:
        raise ValueError("only a schema with a claim and a key can be dropped")
    namespace = ctx.namespace_of(DATABASES)
    with_data = deleted.disposition is SchemaDisposition.DROP
    fields = {**ctx.log, "schema": name}

    async def run(role: Role) -> bool:
        return await ctx.writer.run(session, ctx.claiming_role_name, role)

    try:
        dropped = await run(sql.drop_script(name, key, namespace, with_data=with_data))
    except OpenBaoError as error:
        if not error.closed or await read_record(ctx) is not None:
            raise
        # The database connection rejects this order's roles, and the order has had none, so it created no schema.
        _log.info("nothing to drop, because the order never created a schema: %s", error, extra=fields)
        return SchemaDisposition.KEPT

    if not dropped and not with_data:
        # The drop fails in the same way if the schema has another owner and if it has tables, so check the owner.
        is_ours = await run(sql.check_not_foreign_script(name, key, namespace))
        if is_ours:
            return SchemaDisposition.KEPT
    if not dropped and with_data and deleted.had_children:
        # After a manual drop, mariadb-operator creates the schema again, without the order's key as its comment.
        dropped = await run(sql.drop_recreated_script(name, namespace))
    if dropped and deleted.had_children:
        await _clean_up(ctx, session, name, deleted.servers)
    if dropped:
        _log.info("schema dropped", extra=fields)
    elif deleted.had_children:
        _log.warning("schema not dropped because its ownership comment is missing", extra=fields)
    else:
        _log.info("schema not dropped because it is not owned by this order", extra=fields)
    return SchemaDisposition.RELEASED


async def drop_locked_users(ctx: DatabaseContext, deleted: DeletedSchema) -> None:
    """Drops the locked database users that remain after mariadb-operator has dropped their schema."""
    db_users = None if ctx.plane_is_gone else await evidence.possible_users(ctx)
    if db_users is None or db_users.schema is None:
        return
    with suppress(OpenBaoUnusable):
        async with usable_openbao(ctx) as session:
            await _clean_up(ctx, session, db_users.schema, deleted.servers)


async def _clean_up(ctx: DatabaseContext, session: SessionReader, name: SchemaName, servers: ReplicatedServers) -> None:
    """Drops the locked users of a schema that is gone, and stops an event that has started just before the drop.

    A rejected statement does not block the deletion, because the same cleanup runs before the next schema of this name
    is created.
    """
    namespace = ctx.namespace_of(DATABASES)
    await servers.close_leftovers(session, name, namespace)
    try:
        cleanup = sql.cleanup_script(name, namespace)
        await ctx.writer.run(session, ctx.checking_role_name, cleanup)
    except OpenBaoError as error:
        if not is_sql_forbidden(error):
            raise


# -- the claim ---------------------------------------------------------------------------------------------------------


async def keep_used_schema(ctx: DatabaseContext, database: Child | None) -> None:
    """Keeps the claim on the schema of the order's Database, or else its claim with a key. Releases all others."""
    if database is not None:
        name = manifests.declared_schema(database)
        claim_name = await evidence.claim_name(ctx, name) if name else ""
        if claim_name:
            await claim_without_key(ctx, claim_name)
    else:
        name, claim_name = None, await _labelled_claim(ctx)
    await keep_name(ctx, claim_name, name, is_used=True)


async def claim_without_key(ctx: DatabaseContext, claim_name: str) -> None:
    """Claims the schema of an order that was taken over from CobaltCore, while its Database still proves ownership."""
    namespace = ctx.inputs.order.plane_namespace
    await claims.claim(ctx.writer, namespace, claim_name, ctx.inputs.ref.workflow_id, ctx.marks.labels)


async def keep_name(ctx: DatabaseContext, claim_name: str, name: str | None, *, is_used: bool) -> None:
    """Lets the schema's claim outlast the order, so that a recreated order gets it back. Deletes the other claims.

    is_used  this order has had the schema, so the claim records its namespace
    """
    namespace = ctx.inputs.order.plane_namespace
    order_id = ctx.inputs.ref.workflow_id
    # Give a missing claim a key, because without one the next order of this name would accept any schema.
    labels = {**ctx.marks.labels, **new_key_labels(ctx)}
    if claim_name and await claims.claim(ctx.writer, namespace, claim_name, order_id, labels) == order_id:
        namespace_uid = ctx.inputs.order.namespace_uid
        record = origin.replacement(namespace_uid, datetime.now(UTC)) if is_used and namespace_uid else {}
        if name:
            record[manifests.SCHEMA_NAME] = name
        # Claims are deleted by the order's labels, so remove those.
        await claims.relabel(ctx.writer, namespace, claim_name, dict.fromkeys(ctx.marks.labels), record)
    await _delete_labelled_claims(ctx)


async def release_name(ctx: DatabaseContext, claim_name: str) -> None:
    """Deletes the order's claims."""
    if await _holds(ctx, claim_name):
        # Restore the labels, which the claim lacks if an earlier order of this name has retained the schema.
        await claims.relabel(ctx.writer, ctx.inputs.order.plane_namespace, claim_name, ctx.marks.labels)
    await _delete_labelled_claims(ctx)


async def add_key(ctx: DatabaseContext, claim_name: str) -> None:
    """Adds a key to a claim that outlasts its schema, so that the next order of this name adopts no foreign schema."""
    if await _holds(ctx, claim_name):
        await claims.relabel(ctx.writer, ctx.inputs.order.plane_namespace, claim_name, new_key_labels(ctx))


async def _holds(ctx: DatabaseContext, claim_name: str) -> bool:
    claim = await read_claim(ctx, claim_name) if claim_name else None
    return claim is not None and claim.holder == ctx.inputs.ref.workflow_id


async def _delete_labelled_claims(ctx: DatabaseContext) -> None:
    ref = ctx.inputs.ref
    still_needed = (manifests.unrevoked_name(ref), prefix_claim_name(ctx.marks.prefix))
    await claims.drop(ctx.writer, ctx.inputs.order.plane_namespace, ctx.marks.labels, keep=still_needed)
