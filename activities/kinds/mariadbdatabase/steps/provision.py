"""The provisioning step of a MariaDBDatabase."""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial

from activities.api.kubernetes.kinds import DATABASE, EXTERNAL_SECRET, LEASE, MARIADB, SECRET
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.orders.conditions import is_reported_true
from activities.api.planes.openbao import CLIENT, OpenBaoAddress, Role
from activities.api.steps.decision import Decision, ObjectKey, Observed, fingerprint
from activities.api.steps.payloads import OPENBAO
from activities.api.text.times import rfc3339
from activities.clients.errors import ClusterError, OpenBaoError
from activities.clients.kube.cluster import ClusterReader
from activities.clients.kube.clusters import BadKubeconfig, UnregisteredCluster
from activities.clients.openbao.sessions import SessionReader
from activities.clients.openbao.stores import openbao_address_or_default
from activities.engine.context import StepContext
from activities.engine.errors import with_status
from activities.engine.projection import Projection
from activities.engine.steps import step
from activities.kinds.mariadbdatabase import kind, manifests, provision, reasons, removal, sql
from activities.kinds.mariadbdatabase.manifests import SCHEMA_HASH
from activities.kinds.mariadbdatabase.provision import ServerReport
from activities.kinds.mariadbdatabase.sql import SchemaKey, SchemaName
from activities.kinds.mariadbdatabase.steps.context import (
    DatabaseContext,
    cluster_unavailable,
    explain_missing_store,
    is_issued,
    new_key_labels,
    open_session,
    read_claim,
    reissuing_untrusted_certificate,
)
from activities.kinds.mariadbdatabase.steps.delivery import deliver_database
from activities.kinds.mariadbdatabase.steps.evidence import own_users, read_own_database
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from activities.kinds.mariadbdatabase.steps.revocation import (
    RevocationResult,
    close_and_revoke,
    confirm_revoked,
    confirm_servers,
    is_sql_forbidden,
)
from activities.mariadb import database_engine

_log = logging.getLogger(__name__)


# -- checks ------------------------------------------------------------------------------------------------------------
# Checks on the MariaDB that the delivered user and the schema of a MariaDBDatabase still exist.
#
# A schema that was dropped is created again, empty. The order then looks healthy, so the loss is first recorded on the
# schema's claim, from which the condition reports it.

_CHECK_SECONDS = 1.5
"""Time limit for looking up a user or a schema. A MariaDB that hangs must not make OpenBao count as slow."""
_SECONDS_FOR_CHECKS = 12.0
"""A step with less time than this skips the checks if it has to request a credential, or it might never get to that."""


async def check_user_and_schema(
    ctx: DatabaseContext, observed: Observed, session: SessionReader, user: bytes
) -> ServerReport:
    """Checks the delivered user and the schema. A check that fails reports no fault, unless OpenBao is down."""
    if ctx.inputs.order.paused or not user:
        return ServerReport()
    dropped_user = ""
    lost_key = None
    try:
        if provision.new_requests(ctx.order, observed) and _is_near_deadline(ctx):
            return ServerReport()
        if await _has_lost_access(ctx, observed, session, user):
            dropped_user = fingerprint(user)
        if not (dropped_user and _is_near_deadline(ctx)):
            lost_key = await _recreate_schema_if_dropped(ctx, session)
    except OpenBaoError as error:
        if error.is_outage:
            # Fail the step as if it had begun a moment later. Its retry deletes the check's temporary role.
            raise
        _log.info("the delivered user and its schema could not be checked: %s", error, extra=ctx.log)
    return ServerReport(dropped_user, lost_key)


async def schema_lost_at(ctx: DatabaseContext) -> datetime | None:
    """Returns when the order last found its schema dropped, or None."""
    if not ctx.status.database_name:
        return None
    claim = await read_claim(ctx, manifests.claim(ctx.order), cached=True)
    return claim.lost_at if claim else None


async def record_loss_if_missing(ctx: DatabaseContext, session: SessionReader) -> None:
    """Records the loss if the order has had its schema, and no schema has that name any more."""
    if not ctx.status.database_name:
        return
    try:
        exists = await session.query(
            ctx.role_name, sql.check_exists_script(ctx.order.sql_name, ctx.plane.keystone_namespace)
        )
    except OpenBaoError as error:
        if not is_sql_forbidden(error):
            raise
        return
    if not exists:
        await _record_loss(ctx)


def _is_near_deadline(ctx: DatabaseContext) -> bool:
    return ctx.seconds_left < _SECONDS_FOR_CHECKS


async def _has_lost_access(ctx: DatabaseContext, observed: Observed, session: SessionReader, user: bytes) -> bool:
    """True if the MariaDB reports that the delivered user has been dropped or locked, or has no grant."""
    # Skip the check until the status reports the current credential as delivered. Otherwise a wrong result could make
    # the order fetch new credentials in a loop.
    if ctx.inputs.order.status.get("credentialsRefreshedAt") != provision.refresh_time(ctx.order, observed):
        return False
    check_user = sql.check_user_script(user, ctx.plane.keystone_namespace)
    return not await session.query(ctx.role_name, check_user, _CHECK_SECONDS)


async def _recreate_schema_if_dropped(ctx: DatabaseContext, session: SessionReader) -> SchemaKey | None:
    """Creates the schema again if it was dropped. Returns the order's key if the schema has another comment.

    mariadb-operator would create it again too, but hours later and without the key.
    """
    claim = await read_claim(ctx, manifests.claim(ctx.order), cached=True)
    if claim is None or claim.holder != ctx.inputs.ref.workflow_id or not claim.key:
        return None
    marked = (ctx.order.sql_name, claim.key, ctx.plane.keystone_namespace)
    if await session.query(ctx.role_name, sql.check_owned_script(*marked), _CHECK_SECONDS):
        return None
    if not await session.query(ctx.role_name, sql.check_not_foreign_script(*marked), _CHECK_SECONDS):
        return claim.key
    if ctx.read_only:
        ctx.note_skipped_write()
        return None
    await _record_loss(ctx)
    if not await ctx.writer.run(session, ctx.order.claiming_role_name, sql.create_script(*marked)):
        return claim.key
    return None


async def _record_loss(ctx: DatabaseContext) -> None:
    """Call it before the schema is created again, because nothing shows the loss afterwards."""
    loss = f"{ctx.inputs.order.uid}/{rfc3339(datetime.now(UTC))}"
    change = {"metadata": {"annotations": {manifests.SCHEMA_LOST: loss}}}
    await ctx.writer.patch(LEASE, ctx.plane.namespace, manifests.claim(ctx.order), change)
    ctx.forget_reads()
    _log.warning("recreating a dropped schema without its data", extra={**ctx.log, "schema": ctx.wanted_schema})


# -- the step ----------------------------------------------------------------------------------------------------------
# It has three parts: the prerequisites in Kubernetes, the work in OpenBao, and the children that fetch the credential.
# `activities.kinds.mariadbdatabase.provision` decides on the first and the last.

_TIME_RESOLUTION = 1.0
"""The pause between two fetches. The time of a fetch identifies its credential, and has whole seconds."""
_EDIT_CHECK_SECONDS = 3.0


@dataclass(frozen=True)
class _OpenBaoInputs:
    """Holds what the step has read for its work in OpenBao. Decisions do not receive these values.

    client  the data of the client certificate's Secret
    user    the name of the SQL user that External Secrets has fetched last; empty before the first fetch
    """

    address: OpenBaoAddress
    client: dict[str, bytes] = field(repr=False)
    user: bytes


@step(kind.KIND, kind.DATABASE_READY, "provision a schema for {order}", errors=(OPENBAO,))
async def provision_database(step_context: StepContext) -> Decision:
    """Creates schema, OpenBao role and credential, up to the Secret that External Secrets writes."""
    ctx = DatabaseContext.from_context(step_context)
    if not ctx.read_only and ctx.status.secret_name:
        await _deliver_refreshed_credential(ctx)
        # Discard the cached reads, which may be outdated if the delivery has waited for External Secrets.
        ctx.forget_reads()
    try:
        keystone_cluster = await ctx.clusters.get(ctx.plane.keystone_cluster)
    except (UnregisteredCluster, BadKubeconfig) as error:
        return cluster_unavailable(reasons.DATABASE_READY, ctx.plane, error)
    async with ctx.projection_over({MARIADB: keystone_cluster, DATABASE: keystone_cluster}) as projection:
        await _read_server(ctx, projection, keystone_cluster)
        if removal.protect_schema_from_drop(ctx.marks, projection.observed).writes:
            await projection.drive(lambda observed: removal.protect_schema_from_drop(ctx.marks, observed))
        decision = provision.check_server_and_name(ctx.order, projection.observed)
        if decision is None:
            decision = await _provision(ctx, projection)
    _log_collision(ctx, decision, projection.observed)
    return decision


async def _deliver_refreshed_credential(ctx: DatabaseContext) -> None:
    """Delivers a refreshed credential before anything else can fail, because the old one expires within a day."""
    if ctx.inputs.ref.cluster and await _may_be_edited(ctx):
        return
    with suppress(ClusterError):
        await deliver_database(ctx)


async def _may_be_edited(ctx: DatabaseContext) -> bool:
    """True if the order has no Database for the schema in its spec. False if the Database cannot be read soon."""
    with suppress(ClusterError, TimeoutError):
        database = await asyncio.wait_for(read_own_database(ctx), _EDIT_CHECK_SECONDS)
        return database is None or manifests.declared_schema(database) != ctx.wanted_schema
    return False


async def _provision(ctx: DatabaseContext, projection: Projection) -> Decision:
    inputs = await _read_plane_namespace(ctx, projection)
    ctx = replace(
        ctx, openbao_address=inputs.address, is_unproven=not provision.has_database(ctx.order, projection.observed)
    )
    if ctx.is_unproven and provision.has_generator(ctx.order, projection.observed):
        # The Database was deleted or lost, so only the OpenBao role still shows which schema the order has.
        access = await projection.drive(partial(provision.decide_openbao_access, ctx.order))
        if not access.verdict.status:
            return access
        granted = await _read_granted_schema(ctx, inputs.client)
        if granted is not None and granted != ctx.wanted_schema:
            return provision.reject_other_schema(ctx.order, granted)
        ctx = replace(ctx, is_unproven=granted is None)
    order = ctx.order
    prerequisites = await projection.drive(partial(provision.decide_prerequisites, order, new_key_labels(ctx)))
    if not prerequisites.verdict.status:
        return prerequisites

    must_revoke = provision.must_revoke(order, projection.observed) and not ctx.inputs.order.paused
    if must_revoke and (ctx.read_only or is_reported_true(ctx.inputs.order.status, reasons.DATABASE_READY)):
        # Return before revoking anything, so that the status announces the revocation before the password stops
        # working. The status is written only after the step.
        ctx.note_skipped_write()
        return provision.revocation_due()
    if ctx.read_only and not ctx.inputs.order.was_ready:
        # When a waiting order is polled, trust the role name in its status, to avoid logging in to
        # OpenBao at every poll.
        if ctx.status.role_name != order.role_name:
            return _report_unwritten_role(ctx)
        return await _fetch_credential(ctx, projection, ServerReport())

    async with _session(ctx, inputs.client) as session:
        stored_role = await session.read_role(order.role_name)
        if refusal := await _claim_schema(ctx, projection.observed, session, has_role=stored_role is not None):
            return refusal
        if unwritten := await _write_role(ctx, session, stored_role):
            return unwritten
        if must_revoke:
            report = ServerReport(connections_left=await _revoke_all(ctx, session))
        else:
            report = await check_user_and_schema(ctx, projection.observed, session, inputs.user)
    return await _fetch_credential(ctx, projection, replace(report, lost_at=await schema_lost_at(ctx)))


async def _fetch_credential(ctx: DatabaseContext, projection: Projection, report: ServerReport) -> Decision:
    """Creates the Database and the children that fetch the credential, and passes on a request for a new one."""
    order = ctx.order
    is_requested = bool(provision.new_requests(order, projection.observed))
    fetched_at = provision.refresh_time(order, projection.observed)
    if is_requested and not ctx.read_only and provision.has_just_fetched(order, projection.observed):
        await asyncio.sleep(_TIME_RESOLUTION)
    if report.dropped_user or is_requested:
        projection.follow_secret(ctx.plane.namespace, manifests.credentials_name(order.ref))

    def decide(observed: Observed) -> Decision:
        decision = provision.decide_credential(order, observed, report)
        # Wait for a requested credential, so that this reconciliation delivers it.
        is_fetching = is_requested and provision.refresh_time(order, observed) == fetched_at
        return replace(decision, linger=decision.linger or is_fetching)

    with with_status(roleName=order.role_name):
        return await projection.drive(decide)


# -- reads -------------------------------------------------------------------------------------------------------------


async def _read_server(ctx: DatabaseContext, projection: Projection, keystone_cluster: ClusterReader) -> None:
    """Reads the MariaDB and the order's Database.

    If that Database is yet to be created, it also reads the schema's claim, and all other Databases that name it.
    """
    namespace = ctx.plane.keystone_namespace
    name = manifests.database(ctx.order)["metadata"]["name"]
    # List the Database by name, because the worker lacks the `get` permission for Databases.
    own, server = await asyncio.gather(
        keystone_cluster.list(DATABASE, namespace, name=name),
        ctx.read_once(keystone_cluster, *ObjectKey.of(manifests.mariadb(ctx.order))),
    )
    projection.record(MARIADB, server)
    for raw in own["items"]:
        projection.record(DATABASE, raw)
    if own["items"] or ctx.read_only:
        return

    # Only Databases created by this operator have the schema label, so also list the unlabeled ones
    # and compare their schema names.
    labelled, unlabelled, _ = await asyncio.gather(
        keystone_cluster.list(DATABASE, namespace, labels=manifests.schema_label(ctx.wanted_schema)),
        keystone_cluster.list(DATABASE, namespace, labels={f"!{SCHEMA_HASH}": None}),
        # An order for another's retained schema must not write, or it would take the child prefix of that owner.
        projection.read_claim(ctx.plane.namespace, manifests.claim(ctx.order)),
    )
    for raw in (*labelled["items"], *unlabelled["items"]):
        if manifests.schema_of(raw.get("spec") or {}, raw["metadata"]["name"]) == ctx.wanted_schema:
            projection.record(DATABASE, raw)


async def _read_plane_namespace(ctx: DatabaseContext, projection: Projection) -> _OpenBaoInputs:
    """Reads the objects in the plane's namespace, and watches for the Secrets that do not exist yet."""
    order = ctx.order
    namespace = ctx.plane.namespace
    name = manifests.credentials_name(order.ref)
    client_secret, fetched_secret, external_secret, openbao_address, _ = await asyncio.gather(
        ctx.management.get(SECRET, namespace, CLIENT),
        ctx.read_once(ctx.management, SECRET, namespace, name),
        ctx.read_once(ctx.management, EXTERNAL_SECRET, namespace, name),
        openbao_address_or_default(ctx.management.get, ctx.plane.store_ref, namespace),
        projection.get(database_engine.certificate(namespace), manifests.generator(order)),
    )
    projection.record(SECRET, client_secret)
    projection.record(SECRET, fetched_secret)
    projection.record(EXTERNAL_SECRET, external_secret)

    client = decode_secret_data(client_secret)
    if not provision.has_fetched(order, projection.observed):
        await projection.get(manifests.service_account(namespace))
    if not is_issued(client):
        projection.follow_secret(namespace, CLIENT)
    if not provision.has_login(order, projection.observed):
        projection.follow_secret(namespace, name)
    return _OpenBaoInputs(openbao_address, client, decode_secret_data(fetched_secret).get("username", b""))


# -- OpenBao -----------------------------------------------------------------------------------------------------------


@asynccontextmanager
async def _session(ctx: DatabaseContext, client: dict[str, bytes]) -> AsyncIterator[SessionReader]:
    if not is_issued(client):
        # Read the client certificate again, because cert-manager has issued it while this step was waiting.
        client = decode_secret_data(await ctx.management.get(SECRET, ctx.plane.namespace, CLIENT))
    async with (
        explain_missing_store(ctx),
        reissuing_untrusted_certificate(ctx),
        open_session(ctx, ctx.openbao_address, client) as session,
    ):
        yield session


async def _read_granted_schema(ctx: DatabaseContext, client: dict[str, bytes]) -> SchemaName | None:
    async with _session(ctx, client) as session:
        role = await session.read_role(ctx.role_name)
    return sql.granted_schema(role) if role else None


async def _claim_schema(
    ctx: DatabaseContext, observed: Observed, session: SessionReader, *, has_role: bool
) -> Decision | None:
    """Creates the schema with the order's key as its comment. Returns a refusal if a foreign schema has the name.

    This comes before the Database is created, because mariadb-operator would adopt any schema.
    """
    order = ctx.order
    has_database = observed.get(manifests.database(order)) is not None
    # An order with an OpenBao role and a Database has already claimed its schema. If the role is missing from the
    # status or from OpenBao, as after a restore, check the claim again, because another order may own the schema by
    # now.
    was_served = has_database and not order.new
    if ctx.read_only or (was_served and has_role):
        return None

    claim = await read_claim(ctx, manifests.claim(order))
    if claim is not None and claim.holder != order.ref.workflow_id:
        return provision.reject_taken_name(order)
    if was_served:
        return None
    if claim is not None and not has_database:
        # mariadb-operator drops the schema when a Database with the policy Delete is deleted manually.
        await record_loss_if_missing(ctx, session)
    if claim is None and not has_database:
        return provision.wait_for_claim(order)
    key = claim.key if claim else None
    if key is None:
        # Skip the ownership check, because a schema created by CobaltCore or an earlier release has no key.
        return None

    namespace = ctx.plane.keystone_namespace
    if order.new:
        servers = await ReplicatedServers.read(ctx)
        await servers.close_leftovers(session, order.sql_name, namespace)
    create = sql.create_script(order.sql_name, key, namespace, is_new=order.new)
    check_not_foreign = sql.check_not_foreign_script(order.sql_name, key, namespace)
    try:
        is_ours = await ctx.writer.run(session, order.claiming_role_name, create)
        if order.new and not is_ours and await session.query(order.role_name, check_not_foreign):
            # The schema does not exist, but database users still have grants on its name. They may be this order's
            # users from before a restore, so revoke those and try again.
            await ctx.writer.revoke(session, order.role_name)
            is_ours = await ctx.writer.run(session, order.claiming_role_name, create)
            if not is_ours:
                return provision.reject_leftover_users(order)
        if has_database and not is_ours:
            # mariadb-operator may have created the schema for the restored Database, without the key.
            is_ours = await session.query(order.role_name, sql.check_recreated_script(order.sql_name, namespace))
    except OpenBaoError as error:
        if not error.closed:
            raise
        return provision.wait_for_onboarding(str(error))
    # Reject only a new order. An order that has had an OpenBao role already uses the schema, even
    # if the key is missing.
    if order.new and not is_ours:
        return provision.reject_foreign_schema(order, key)
    return None


async def _write_role(ctx: DatabaseContext, session: SessionReader, stored: Role | None) -> Decision | None:
    """Writes the order's role to OpenBao if `stored` differs, and reads it back. Returns None once it is right.

    A read-only check cannot write, and returns a decision that has the order reconciled instead.
    """
    order = ctx.order
    if stored is not None and sql.is_same_role(stored, order.role):
        return None
    if ctx.read_only:
        return _report_unwritten_role(ctx)
    # Check the write guard first, because its errors must not report a role that was never written.
    await ctx.writer.check()
    # Report the role name even after an error, because the write may have succeeded although its response was lost.
    with with_status(roleName=order.role_name):
        await ctx.writer.write_role(session, order.role_name, order.role)
        written = await session.read_role(order.role_name)
        if written is None or not sql.is_same_role(written, order.role):
            text = f"OpenBao database role {order.role_name} differs from what was just written"
            raise OpenBaoError(f"{text}: stop whatever is modifying it in OpenBao", transient=False)
    _log.info("role written", extra={**ctx.log, "role": order.role_name, "repaired": stored is not None})
    return None


def _report_unwritten_role(ctx: DatabaseContext) -> Decision:
    """Ends a read-only check that cannot confirm the role, and has the order reconciled."""
    ctx.note_skipped_write()
    return provision.wait_for_openbao_role(ctx.order)


async def _revoke_all(ctx: DatabaseContext, session: SessionReader) -> str:
    """Ends every login of the order, and closes their connections. Raises `OpenBaoError` if a user can still log in.

    Call it before the next credential is fetched, because it would revoke that one too. Returns a remark if
    connections may stay.
    """
    db_users = await own_users(ctx, ctx.order.sql_name, ctx.plane.keystone_namespace)
    servers = await ReplicatedServers.read(ctx)
    await close_and_revoke(ctx, session, db_users, servers)
    end = await confirm_revoked(ctx, session, db_users)
    if end is RevocationResult.LOGINS_LEFT:
        remedy = sql.describe_lock(db_users.schema, db_users.delivered_user)
        text = f"a database user still has access, because OpenBao has no lease for it. {remedy}"
        raise OpenBaoError(text, transient=False)
    remark = await confirm_servers(session, db_users, servers, end)
    _log.info("all credentials revoked", extra={**ctx.log, "role": ctx.role_name})
    return remark


def _log_collision(ctx: DatabaseContext, decision: Decision, observed: Observed) -> None:
    """Logs the schema's owner for the platform team. The condition must not name it, because it is another tenant."""
    if not ctx.read_only and decision.verdict.reason == reasons.COLLISION:
        owner = provision.other_schema_owner(ctx.order, observed) or "the server"
        details = {**ctx.log, "takenBy": owner, "schema": ctx.order.schema_name}
        _log.info("the database an order names is taken on the shared MariaDB", extra=details)
