"""The steps of a RabbitMQVhost, and its rotation."""

from __future__ import annotations

from dataclasses import replace

from activities.delivery import stores
from activities.delivery.backup import deliver, read_value
from activities.delivery.rotation import request_generation
from activities.kinds.rabbitmqvhost import broker, children
from activities.kinds.rabbitmqvhost.broker import Broker, BrokerLookupError
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import BROKER_VHOST
from workflows.api.orders.rabbitmqvhost import RabbitMQVhostSpec, users_from_status
from workflows.children.manifests import read_revoked_generation
from workflows.children.removal import decide_removal
from workflows.delivery.backup import DELIVERY_READY
from workflows.delivery.secret import delivered_reference
from workflows.rabbitmqvhost import bus, delivery, kind, provision, reasons
from workflows.rabbitmqvhost.bus import BrokerReport
from workflows.rabbitmqvhost.topology import PASSWORD, PERMISSIONS, USERS, VHOSTS, Topology, cluster_of
from workflows.rabbitmqvhost.users import UserGenerations, UserTerms
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Observed, parse_child
from workflows.reconcile.verdict import REFRESH_SECONDS, not_ready


@implements(kind.PROVISION)
async def provision_vhost(ctx: StepContext) -> Decision:
    """Makes the vhost, and makes, switches and removes generations of its user."""
    if ctx.options.backup:
        await stores.help_store_recover(ctx, ctx.plane.namespace)
    async with await children.projection_of(ctx) as projection:
        topology = await children.read(ctx, projection)
        try:
            rabbit = await broker.find(ctx.management, ctx.plane.namespace, topology.cluster)
        except BrokerLookupError as error:
            if error.gone and topology.cluster != bus.cluster_name(ctx.plane):
                return await _move_to_new_broker(ctx, projection, str(error))
            return Decision(verdict=not_ready(reasons.VHOST_READY, error.reason, str(error)))
        if refusal := await _check_new_order(ctx, rabbit):
            return refusal
        await ctx.record_cluster()
        await projection.get_missing(topology.vhost(), delivered_reference(ctx.inputs.ref))
        return await _provision(ctx, projection, topology, rabbit)


@implements(kind.DELIVER)
async def deliver_vhost(ctx: StepContext) -> Decision:
    """Delivers the live generation, with the address that the order's cluster reaches."""
    ref = ctx.inputs.ref
    raw = await ctx.management.get(BROKER_VHOST, ctx.plane.namespace, ctx.children.name("vhost"))
    vhost = parse_child(BROKER_VHOST, raw) if raw else None
    topology = Topology(ctx.children, cluster_of(vhost) if vhost else bus.cluster_name(ctx.plane), ref)
    try:
        rabbit = await broker.find(ctx.management, ctx.plane.namespace, topology.cluster)
    except BrokerLookupError as error:
        return Decision(verdict=not_ready(DELIVERY_READY, error.reason, str(error)))
    to = delivery.address(ref, ctx.plane, rabbit.bus)
    if to is None:
        return Decision(verdict=delivery.report_missing_address(ref, ctx.plane, rabbit.bus))
    tls = delivery.has_tls(ref, ctx.plane, rabbit.bus)
    # Wait for the missing TLS Secret, because delivering now would remove the CA from the order's working Secret.
    if tls and rabbit.missing_secret:
        return Decision(verdict=not_ready(DELIVERY_READY, reasons.WAITING_FOR_ADMIN, rabbit.missing_secret))

    users = users_from_status(ctx.inputs.order.status)
    number = users.generation or 0
    password = await read_value(ctx, ctx.children, f"{PASSWORD}{number}", "password")
    if not password:
        message = (
            f"The password of the RabbitMQ user (generation {number}) is missing. A new user and password will be"
            " delivered instead."
        )
        return Decision(verdict=not_ready(DELIVERY_READY, reasons.WAITING_FOR_PASSWORD, message, REFRESH_SECONDS))

    values = delivery.secret_values(to, topology.vhost_name, topology.user_name(number), password, tls=tls)
    additional = {}
    if tls and rabbit.certificate.authority:
        additional[delivery.CA] = rabbit.certificate.authority
    # After `rotate --now`, do not wait for the backup, because the leaked user stays valid until
    # its successor is delivered.
    is_revoking = (users.revoked_generation or 0) < read_revoked_generation(vhost)
    decision = await deliver(ctx, delivery.LAYOUT, values, additional, users.last_rotation if is_revoking else None)
    if not decision.verdict.status:
        return decision
    verdict = delivery.check_certificate(decision.verdict, ref, to, rabbit.bus, tls=tls)
    return replace(decision, verdict=verdict, fields={**decision.fields, "host": to.host, "port": to.port})


@implements(kind.ROTATION)
async def request_vhost_user(ctx: StepContext, generation: int) -> None:
    leaked = generation if ctx.inputs.order.revokes else 0
    await request_generation(ctx, BROKER_VHOST, "vhost", generation + 1, leaked)


async def _check_new_order(ctx: StepContext, rabbit: Broker) -> Decision | None:
    """Refuses a new order if the broker admits no password or the store for the backup is not ready. Else None."""
    if ctx.inputs.order.status.get("passwordGeneration"):
        # Never block an order that already has users, because its replaced users still have to be deleted.
        return None
    if cause := rabbit.unsupported(tls=delivery.has_tls(ctx.inputs.ref, ctx.plane, rabbit.bus)):
        return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.NOT_SUPPORTED, cause))
    if fault := await stores.backup_fault(ctx):
        return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.STORE_NOT_READY, fault))
    return None


async def _provision(ctx: StepContext, projection: Projection, topology: Topology, rabbit: Broker) -> Decision:
    order = ctx.inputs.order
    spec = RabbitMQVhostSpec.model_validate(order.spec)
    status = users_from_status(order.status)
    tls = delivery.has_tls(ctx.inputs.ref, ctx.plane, rabbit.bus)
    terms = UserTerms(
        children=ctx.children,
        delivered=delivered_reference(ctx.inputs.ref),
        schedule=spec.rotation,
        declared=spec.password_generation,
        paused=bool(order.paused),
        topology=topology,
        bus=rabbit.bus,
        limits=dict(ctx.options.vhost_limits),
        management_access=spec.management_access,
    )

    def users(answers: BrokerReport) -> UserGenerations:
        return UserGenerations(replace(terms, answers=answers), status, projection.seen).recovered()

    async def ask() -> BrokerReport:
        answers = await rabbit.ask(ctx, topology, projection.seen, lambda answers: users(answers).wanted)
        wanted = users(answers).wanted
        await projection.get_missing(topology.secret(wanted), topology.user(wanted), topology.permission(wanted))
        # Test the credentials last, so that the test connections do not appear in the broker's list of connections.
        return replace(answers, logins=await rabbit.logins(ctx, topology, users(answers).logins_to_try, tls=tls))

    def decide(answers: BrokerReport, seen: Observed) -> Decision:
        return provision.decide(replace(terms, answers=answers), status, seen, retains=spec.deletion_policy != "Delete")

    return await children.converge(ctx, projection, ask, decide)


async def _move_to_new_broker(ctx: StepContext, projection: Projection, cause: str) -> Decision:
    """Deletes the children of a RabbitmqCluster that is gone, so that they are made again for the plane's new one."""
    declared = (PERMISSIONS, USERS, VHOSTS)
    removing = await projection.drive(lambda seen: decide_removal(declared, ctx.marks, ctx.plane, seen))
    message = f"{cause} The vhost will be recreated on {bus.cluster_name(ctx.plane)}, without its messages."
    return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.WAITING_FOR_VHOST, message), writes=removing.writes)
