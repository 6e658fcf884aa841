"""The provisioning step of a MariaDBDatabase.

`workflows.mariadbdatabase` makes its two decisions. The OpenBao role is written between them.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import replace

from activities.clients.errors import ClusterError, OpenBaoError
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import BadKubeconfig, Unregistered
from activities.clients.openbao.sessions import Session
from activities.clients.openbao.stores import bao_of
from activities.kinds.mariadbdatabase.context import (
    DatabaseContext,
    claim_of,
    complete,
    store_named,
    trusted,
    unavailable,
    until,
    values,
)
from activities.kinds.mariadbdatabase.delivery import deliver_database
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.errors import with_status
from activities.step.functions import implements
from workflows.api.kinds import DATABASE, MARIADB, SECRET
from workflows.api.openbao import CLIENT, CLIENT_KEYS
from workflows.delivery import database_engine
from workflows.delivery.database_engine import Role
from workflows.mariadbdatabase import kind, manifests, provision, reasons
from workflows.mariadbdatabase.manifests import SCHEMA_HASH
from workflows.mariadbdatabase.schema import checking, claiming, recreated, same_role
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen, fingerprint

_log = logging.getLogger(__name__)


_CHECK_SECONDS = 1.5
"""Time limit for looking up a user. A MariaDB that hangs must not make OpenBao count as slow."""

_TIME_RESOLUTION = 1.0
"""The pause before a requested fetch. The time of a fetch identifies its credential, and has whole seconds."""


@implements(kind.PROVISION)
async def provision_database(shared: StepContext) -> Decision:
    """Creates schema, OpenBao role and credential, up to the Secret that External Secrets writes."""
    ctx = DatabaseContext.of(shared)
    await _keep_delivered(ctx)
    try:
        keystone = await ctx.clusters.get(ctx.plane.keystone_cluster)
    except (Unregistered, BadKubeconfig) as error:
        return unavailable(reasons.DATABASE_READY, ctx.plane, error)
    async with ctx.projection_over({MARIADB: keystone, DATABASE: keystone}) as projection:
        await _read_server(ctx, projection, keystone)
        decision = provision.decide_name(ctx.order, projection.seen) or await _provision(ctx, projection)
    _log_collision(ctx, decision, projection.seen)
    ctx.earlier.append(projection.seen)
    return decision


async def _keep_delivered(ctx: DatabaseContext) -> None:
    """Delivers a refreshed credential before anything else can fail, because the old one expires within a day."""
    if ctx.guard is not None and ctx.inputs.order.status.get("secretName"):
        with suppress(ClusterError):
            await deliver_database(ctx)


# -- schema and credential ------------------------------------------------------------------------------------


async def _read_server(ctx: DatabaseContext, projection: Projection, keystone: Cluster) -> None:
    """Reads the MariaDB and the order's Database. Before that is created, reads those that may have its schema."""
    place, name = ctx.plane.keystone_namespace, manifests.database(ctx.order)["metadata"]["name"]
    # The worker has no right to get a Database. A list by name costs the same.
    found, _ = await asyncio.gather(
        keystone.list(DATABASE, place, name=name), projection.get(manifests.mariadb(ctx.order))
    )
    for live in found["items"]:
        projection.take(DATABASE, live)
    if found["items"] or ctx.guard is None:
        return
    same, unlabelled = await asyncio.gather(
        keystone.list(DATABASE, place, labels=manifests.schema_label(ctx.schema_name)),
        keystone.list(DATABASE, place, labels={f"!{SCHEMA_HASH}": None}),
    )
    for live in (*same["items"], *unlabelled["items"]):
        if ((live.get("spec") or {}).get("name") or live["metadata"]["name"]) == ctx.schema_name:
            projection.take(DATABASE, live)


async def _provision(ctx: DatabaseContext, projection: Projection) -> Decision:
    """The two decisions, with OpenBao between them."""
    ctx, client, user = await _read(ctx, projection)
    order, revoked = ctx.order, ""
    ground = await projection.drive(lambda seen: provision.decide_ground(order, seen))
    if not ground.verdict.status:
        return ground
    if ctx.guard is not None or ctx.inputs.order.was_ready:  # a waiting order would log in at every poll
        if not all(client.get(key) for key in CLIENT_KEYS):  # it was issued while this step waited
            client = values(await ctx.management.get(SECRET, order.plane.namespace, CLIENT))
        async with store_named(ctx), trusted(ctx), ctx.openbao.session(ctx.bao, client, until(ctx.guard)) as bao:
            stored = await bao.read_role(order.role_name)
            if refusal := await _claim_schema(ctx, projection.seen, bao) or await _write_role(ctx, bao, stored):
                return refusal
            if provision.must_revoke(order, projection.seen):
                await _revoke_all(ctx, bao, user)
            else:
                revoked = await _revoked(ctx, projection.seen, bao, user)
    elif ctx.inputs.order.status.get("roleName") != order.role_name:
        return provision.role_due(order)
    is_requested = bool(provision.unrecorded(order, projection.seen))
    if is_requested and ctx.guard is not None:
        await asyncio.sleep(_TIME_RESOLUTION)
    if revoked or is_requested:
        projection.follow_secret(ctx.plane.namespace, manifests.credentials_name(order.ref))
    with with_status(roleName=order.role_name):
        return await projection.drive(lambda seen: provision.decide_credential(order, seen, revoked))


async def _read(ctx: DatabaseContext, projection: Projection) -> tuple[DatabaseContext, dict[str, bytes], bytes]:
    """Reads the children beside the plane. Returns a context with `bao` set, the client certificate and the user."""
    namespace, order = ctx.plane.namespace, ctx.order
    client = database_engine.client_secret(namespace)["metadata"]
    raw, credential, bao, _ = await asyncio.gather(
        ctx.management.get(SECRET, namespace, client["name"]),
        ctx.management.get(SECRET, namespace, manifests.credentials_name(order.ref)),
        bao_of(ctx.management, ctx.plane.store_ref, namespace),
        projection.get(
            database_engine.certificate(namespace),
            manifests.generator(order),
            manifests.external_secret(order),
        ),
    )
    projection.take(SECRET, raw)
    projection.take(SECRET, credential)
    user = values(credential).get("username", b"")
    if not provision.fetched(order, projection.seen):
        await projection.get(manifests.service_account(namespace))
    if not complete(raw):
        projection.follow_secret(namespace, client["name"])
    if not provision.issued(order, projection.seen):
        projection.follow_secret(namespace, manifests.credentials_name(order.ref))
    return replace(ctx, bao=bao), values(raw), user


async def _claim_schema(ctx: DatabaseContext, seen: Seen, bao: Session) -> Decision | None:
    """Claims the schema on the server before a Database is created, because mariadb-operator would adopt any.

    An order with a Database and no role in its status may come from a backup that is older than the schema's owner.
    """
    order, place = ctx.order, ctx.plane.keystone_namespace
    created = seen.of(manifests.database(order)) is not None
    if ctx.guard is None or (created and not order.new):
        return None
    claim = await claim_of(ctx, manifests.claim(order))
    if claim is not None and claim.holder != order.ref.workflow_id:
        return provision.taken(order)
    unclaimed = order.uid if order.new and not created else ""
    if not (key := claim.key if claim else unclaimed):
        return None
    await ctx.guard.check()
    try:
        ours = await bao.run(order.asking_role_name, claiming(order.schema_name, key, place))
        if created and not ours:
            ours = await bao.run(order.asking_role_name, recreated(order.schema_name, place))
    except OpenBaoError as error:
        if not error.closed:
            raise
        return provision.closed(str(error))
    return provision.there_already(order, key) if order.new and not ours else None


async def _write_role(ctx: DatabaseContext, bao: Session, stored: Role | None) -> Decision | None:
    """Writes the role if it differs, and reads it back. A read-only check returns that the write is due."""
    order = ctx.order
    if stored is not None and same_role(stored, order.role):
        return None
    if ctx.guard is None:
        return provision.role_due(order)
    await ctx.guard.check()
    with with_status(roleName=order.role_name):  # the write may have succeeded although its response was lost
        await bao.write_role(order.role_name, order.role)
        if not same_role(await bao.read_role(order.role_name) or {}, order.role):
            text = f"OpenBao stores database role {order.role_name} otherwise than it was written"
            raise OpenBaoError(f"{text}: remove what changes it there", transient=False)
    _log.info("role written", extra={**ctx.log, "role": order.role_name, "repaired": stored is not None})
    return None


async def _revoke_all(ctx: DatabaseContext, bao: Session, user: bytes) -> None:
    """Revokes every credential of the order. The next one is fetched afterwards, because it would be revoked too."""
    if ctx.guard is None:
        return
    await ctx.guard.check()
    await bao.revoke(ctx.order.role_name)
    name = manifests.checking_role_name(ctx.inputs.ref, ctx.plane.namespace)
    if user and await bao.run(name, checking(user, ctx.plane.keystone_namespace)):
        text = (
            f"the user {user.decode(errors='replace')} still has access, because OpenBao has no lease for it: ask the"
            " database's administrator to drop it"
        )
        raise OpenBaoError(text, transient=False)
    _log.info("all credentials revoked", extra={**ctx.log, "role": ctx.order.role_name})


async def _revoked(ctx: DatabaseContext, seen: Seen, bao: Session, user: bytes) -> str:
    """The fingerprint of the delivered user if the server reports that it has no access, otherwise empty.

    A new credential is not checked before its delivery is reported, so a wrong result cannot cause a fetch loop.
    """
    order = ctx.inputs.order
    if (
        order.paused
        or not user
        or order.status.get("credentialsRefreshedAt") != provision.refresh_time(ctx.order, seen)
    ):
        return ""
    name = manifests.checking_role_name(ctx.inputs.ref, ctx.plane.namespace)
    try:
        granted = await bao.run(name, checking(user, ctx.plane.keystone_namespace), _CHECK_SECONDS)
    except OpenBaoError as error:
        _log.info("the delivered user could not be checked: %s", error, extra=ctx.log)
        return ""
    return "" if granted else fingerprint(user)


def _log_collision(ctx: DatabaseContext, decision: Decision, seen: Seen) -> None:
    """Logs the schema's owner for the plane's operator. The order's owner must not see it."""
    if ctx.guard is not None and decision.verdict.reason == reasons.COLLISION:
        taken = provision.taken_by(ctx.order, seen) or "the server"
        more = {**ctx.log, "takenBy": taken, "schema": ctx.order.schema_name}
        _log.info("the database an order names is taken on the shared MariaDB", extra=more)
