"""The provisioning step of a MariaDBDatabase.

It has three parts: the prerequisites in Kubernetes, the work in OpenBao, and the children that fetch the credential.
`workflows.mariadbdatabase.provision` decides on the first and the last.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial

from activities.clients.errors import ClusterError, OpenBaoError
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import BadKubeconfig, UnregisteredCluster
from activities.clients.openbao.sessions import Session
from activities.clients.openbao.stores import bao_of
from activities.kinds.mariadbdatabase import checks
from activities.kinds.mariadbdatabase.context import (
    DatabaseContext,
    cluster_unavailable,
    decoded,
    is_issued,
    naming_missing_store,
    open_session,
    read_claim,
    reissuing_untrusted_certificate,
)
from activities.kinds.mariadbdatabase.delivery import deliver_database
from activities.kinds.mariadbdatabase.revocation import (
    RevocationResult,
    close_and_revoke,
    confirm_end,
    confirm_servers,
    own_users,
)
from activities.kinds.mariadbdatabase.servers import ReplicatedServers
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.errors import with_status
from activities.step.functions import implements
from workflows.api.kinds import DATABASE, EXTERNAL_SECRET, MARIADB, SECRET
from workflows.api.openbao import CLIENT, OpenBaoAddress
from workflows.delivery import database_engine
from workflows.delivery.database_engine import Role
from workflows.mariadbdatabase import credential, kind, manifests, provision, reasons, removal, schema, users
from workflows.mariadbdatabase.credential import ServerReport
from workflows.mariadbdatabase.manifests import SCHEMA_HASH
from workflows.reconcile.conditions import is_reported_true
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import ObjectKey, Observed

_log = logging.getLogger(__name__)

_TIME_RESOLUTION = 1.0
"""The pause before a requested fetch. The time of a fetch identifies its credential, and has whole seconds."""


@dataclass(frozen=True)
class _Inputs:
    """Holds what the step has read for its work in OpenBao. Decisions do not receive these values.

    client  the data of the client certificate's Secret
    user    the name of the SQL user that External Secrets has fetched last; empty before the first fetch
    """

    bao: OpenBaoAddress
    client: dict[str, bytes] = field(repr=False)
    user: bytes


@implements(kind.PROVISION)
async def provision_database(shared: StepContext) -> Decision:
    """Creates schema, OpenBao role and credential, up to the Secret that External Secrets writes."""
    ctx = DatabaseContext.of(shared)
    if ctx.guard is not None and ctx.inputs.order.status.get("secretName"):
        await _keep_delivered(ctx)
        ctx.forget_reads()  # the delivery may have waited for External Secrets
    try:
        keystone = await ctx.clusters.get(ctx.plane.keystone_cluster)
    except (UnregisteredCluster, BadKubeconfig) as error:
        return cluster_unavailable(reasons.DATABASE_READY, ctx.plane, error)
    async with ctx.projection_over({MARIADB: keystone, DATABASE: keystone}) as projection:
        await _read_server(ctx, projection, keystone)
        if removal.decide_rescue(ctx.marks, projection.seen).writes:
            await projection.drive(lambda seen: removal.decide_rescue(ctx.marks, seen))
        decision = provision.check_server_and_name(ctx.order, projection.seen)
        if decision is None:
            decision = await _provision(ctx, projection)
    _log_collision(ctx, decision, projection.seen)
    return decision


async def _keep_delivered(ctx: DatabaseContext) -> None:
    """Delivers a refreshed credential before anything else can fail, because the old one expires within a day."""
    with suppress(ClusterError):
        await deliver_database(ctx)


async def _provision(ctx: DatabaseContext, projection: Projection) -> Decision:
    inputs = await _read_beside_plane(ctx, projection)
    ctx = replace(ctx, bao=inputs.bao)
    order = ctx.order
    prerequisites = await projection.drive(lambda seen: provision.decide_prerequisites(order, seen))
    if not prerequisites.verdict.status:
        return prerequisites

    must_revoke = credential.must_revoke(order, projection.seen) and not ctx.inputs.order.paused
    if must_revoke and (ctx.guard is None or is_reported_true(ctx.inputs.order.status, reasons.DATABASE_READY)):
        # The status is written only after the step, so it has to report this before the password stops working.
        ctx.note_skipped_write()
        return credential.revocation_due()
    if ctx.guard is None and not ctx.inputs.order.was_ready:
        # The poll of a waiting order relies on the status, or it would log in every time.
        if ctx.inputs.order.status.get("roleName") != order.role_name:
            return _role_is_due(ctx)
        return await _fetch(ctx, projection, ServerReport())

    if must_revoke:
        ctx = await ctx.resuming(f"revocation up to {order.revokes}")
    elif ctx.guard is not None and order.new and (await ReplicatedServers.read(ctx)).are_several:
        ctx = await ctx.resuming("creation")
    async with _session(ctx, inputs.client) as session:
        stored_role = await session.read_role(order.role_name)
        if refusal := await _claim_schema(ctx, projection.seen, session, has_role=stored_role is not None):
            await ctx.discard_journal()
            return refusal
        if unwritten := await _write_role(ctx, session, stored_role):
            return unwritten
        if must_revoke:
            report = ServerReport(connections_left=await ctx.once("revoke all", partial(_revoke_all, ctx, session)))
        else:
            report = await checks.ask_server(ctx, projection.seen, session, inputs.user)
    decision = await _fetch(ctx, projection, replace(report, lost_at=await checks.schema_lost_at(ctx)))
    await ctx.discard_journal()
    return decision


async def _fetch(ctx: DatabaseContext, projection: Projection, report: ServerReport) -> Decision:
    """Creates the Database and the children that fetch the credential, and passes on a request for a new one."""
    order = ctx.order
    is_requested = bool(credential.new_requests(order, projection.seen))
    if is_requested and ctx.guard is not None:
        await asyncio.sleep(_TIME_RESOLUTION)
    if report.dropped_user or is_requested:
        projection.follow_secret(ctx.plane.namespace, manifests.credentials_name(order.ref))
    with with_status(roleName=order.role_name):
        return await projection.drive(lambda seen: credential.decide_credential(order, seen, report))


# -- reads -------------------------------------------------------------------------------------------------------------


async def _read_server(ctx: DatabaseContext, projection: Projection, keystone: Cluster) -> None:
    """Reads the MariaDB and the order's Database.

    If that Database is yet to be created, it also reads all other Databases that name the same schema.
    """
    namespace = ctx.plane.keystone_namespace
    name = manifests.database(ctx.order)["metadata"]["name"]
    # The worker has no right to get a Database. A list by name costs the same.
    own, server = await asyncio.gather(
        keystone.list(DATABASE, namespace, name=name),
        ctx.read_once(keystone, *ObjectKey.of(manifests.mariadb(ctx.order))),
    )
    projection.take(MARIADB, server)
    for raw in own["items"]:
        projection.take(DATABASE, raw)
    if own["items"] or ctx.guard is None:
        return

    # Only the Databases that we create have the label, so all others have to be compared by name.
    labelled, unlabelled = await asyncio.gather(
        keystone.list(DATABASE, namespace, labels=manifests.schema_label(ctx.schema_name)),
        keystone.list(DATABASE, namespace, labels={f"!{SCHEMA_HASH}": None}),
    )
    for raw in (*labelled["items"], *unlabelled["items"]):
        if manifests.schema_of(raw.get("spec") or {}, raw["metadata"]["name"]) == ctx.schema_name:
            projection.take(DATABASE, raw)


async def _read_beside_plane(ctx: DatabaseContext, projection: Projection) -> _Inputs:
    """Reads the objects in the plane's namespace, and watches for the Secrets that do not exist yet."""
    order = ctx.order
    namespace = ctx.plane.namespace
    name = manifests.credentials_name(order.ref)
    client_secret, fetched_secret, external_secret, bao, _ = await asyncio.gather(
        ctx.management.get(SECRET, namespace, CLIENT),
        ctx.read_once(ctx.management, SECRET, namespace, name),
        ctx.read_once(ctx.management, EXTERNAL_SECRET, namespace, name),
        bao_of(ctx.management, ctx.plane.store_ref, namespace),
        projection.get(database_engine.certificate(namespace), manifests.generator(order)),
    )
    projection.take(SECRET, client_secret)
    projection.take(SECRET, fetched_secret)
    projection.take(EXTERNAL_SECRET, external_secret)

    client = decoded(client_secret)
    if not credential.has_fetched(order, projection.seen):
        await projection.get(manifests.service_account(namespace))
    if not is_issued(client):
        projection.follow_secret(namespace, CLIENT)
    if not credential.has_login(order, projection.seen):
        projection.follow_secret(namespace, name)
    return _Inputs(bao, client, decoded(fetched_secret).get("username", b""))


# -- OpenBao -----------------------------------------------------------------------------------------------------------


@asynccontextmanager
async def _session(ctx: DatabaseContext, client: dict[str, bytes]) -> AsyncIterator[Session]:
    if not is_issued(client):  # cert-manager has issued it while this step waited
        client = decoded(await ctx.management.get(SECRET, ctx.plane.namespace, CLIENT))
    async with (
        naming_missing_store(ctx),
        reissuing_untrusted_certificate(ctx),
        open_session(ctx, ctx.bao, client) as session,
    ):
        yield session


async def _claim_schema(ctx: DatabaseContext, seen: Observed, session: Session, *, has_role: bool) -> Decision | None:
    """Creates the schema with the order's key as its comment. Returns a refusal if a foreign schema has the name.

    This comes before the Database is created, because mariadb-operator would adopt any schema.
    """
    order = ctx.order
    has_database = seen.of(manifests.database(order)) is not None
    # An order that has a role and a Database has claimed its schema already. After a restore, the role is missing in
    # the status or in OpenBao. That order is checked, because the schema may have got another owner since the backup.
    was_served = has_database and not order.new
    if ctx.guard is None or (was_served and has_role):
        return None

    claim = await read_claim(ctx, manifests.claim(order))
    if claim is not None and claim.holder != order.ref.workflow_id:
        return provision.name_taken(order)
    if was_served:
        return None
    if claim is not None and not has_database:
        # mariadb-operator drops the schema when a Database with the policy Delete is deleted manually.
        await checks.record_loss_if_missing(ctx, ctx.guard, session)
    if claim is not None:
        key = claim.key
    elif order.new and not has_database:
        # The order has made nothing yet, so it uses the key that a claim of its own would have.
        key = order.uid
    else:
        key = ""
    if not key:
        return None  # CobaltCore or an earlier release has made the schema, so the server cannot name its owner

    namespace = ctx.plane.keystone_namespace
    if order.new:
        servers = await ReplicatedServers.read(ctx)
        await servers.close_leftovers(session, order.schema_name, namespace)
    await ctx.guard.check()
    create = schema.create_script(order.schema_name, key, namespace, is_new=order.new)
    check_not_foreign = schema.check_not_foreign_script(order.schema_name, key, namespace)
    try:
        is_ours = await session.run(order.claiming_role_name, create)
        if order.new and not is_ours and await session.run(order.claiming_role_name, check_not_foreign):
            # No schema has the name, but users have grants on it. They may be this order's, from before a restore.
            await session.revoke(order.role_name)
            is_ours = await session.run(order.claiming_role_name, create)
            if not is_ours:
                return provision.users_are_left(order)
        if has_database and not is_ours:
            # mariadb-operator may have created the schema for the restored Database, without the key.
            is_ours = await session.run(
                order.claiming_role_name, schema.check_recreated_script(order.schema_name, namespace)
            )
    except OpenBaoError as error:
        if not error.closed:
            raise
        return provision.not_onboarded(str(error))
    # Only a new order is refused. An order that has had a role has been using the schema, with or without the key.
    if order.new and not is_ours:
        return provision.foreign_schema(order, key)
    return None


async def _write_role(ctx: DatabaseContext, session: Session, stored: Role | None) -> Decision | None:
    """Writes the order's role to OpenBao if `stored` differs, and reads it back. Returns None once it is right.

    A read-only check cannot write, and returns a decision that has the order reconciled instead.
    """
    order = ctx.order
    if stored is not None and users.same_role(stored, order.role):
        return None
    if ctx.guard is None:
        return _role_is_due(ctx)
    await ctx.guard.check()
    with with_status(roleName=order.role_name):  # the write may have succeeded although its response was lost
        await session.write_role(order.role_name, order.role)
        written = await session.read_role(order.role_name)
        if written is None or not users.same_role(written, order.role):
            text = f"OpenBao database role {order.role_name} differs from what was just written"
            raise OpenBaoError(f"{text}: stop whatever is modifying it in OpenBao", transient=False)
    _log.info("role written", extra={**ctx.log, "role": order.role_name, "repaired": stored is not None})
    return None


def _role_is_due(ctx: DatabaseContext) -> Decision:
    """Ends a read-only check that cannot confirm the role, and has the order reconciled."""
    ctx.note_skipped_write()
    return provision.role_unwritten(ctx.order)


async def _revoke_all(ctx: DatabaseContext, session: Session) -> str:
    """Ends every login of the order, and closes their connections. Raises `OpenBaoError` if a user can still log in.

    Call it before the next credential is fetched, because it would revoke that one too. Returns a remark if
    connections may stay.
    """
    own = await own_users(ctx, ctx.schema_name, ctx.plane.keystone_namespace)
    servers = await ReplicatedServers.read(ctx)
    await close_and_revoke(ctx, session, own, servers)
    end = await confirm_end(ctx, session, own)
    if end is RevocationResult.LOGINS_LEFT:
        await ctx.discard_journal()  # the next attempt has to check again
        remedy = users.describe_lock(own.schema, own.delivered)
        text = f"a database user still has access, because OpenBao has no lease for it. {remedy}"
        raise OpenBaoError(text, transient=False)
    remark = await confirm_servers(session, own, servers, end)
    _log.info("all credentials revoked", extra={**ctx.log, "role": ctx.role_name})
    return remark


def _log_collision(ctx: DatabaseContext, decision: Decision, seen: Observed) -> None:
    """Logs the schema's owner for the platform team. The condition must not name it, because it is another tenant."""
    if ctx.guard is not None and decision.verdict.reason == reasons.COLLISION:
        owner = provision.taken_by(ctx.order, seen) or "the server"
        details = {**ctx.log, "takenBy": owner, "schema": ctx.order.schema_name}
        _log.info("the database an order names is taken on the shared MariaDB", extra=details)
