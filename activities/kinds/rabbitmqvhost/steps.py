"""The steps of a RabbitMQVhost, and its rotation."""

from __future__ import annotations

from dataclasses import replace

from activities.delivery import stores
from activities.delivery.backup import deliver, read_value
from activities.delivery.rotation import request_generation
from activities.kinds.rabbitmqvhost import broker, children
from activities.kinds.rabbitmqvhost.broker import Broker, Missing
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import BROKER_VHOST
from workflows.api.orders.rabbitmqvhost import RabbitMQVhostSpec, users_in
from workflows.children.removal import decide_removal
from workflows.delivery.backup import DELIVERY_READY
from workflows.delivery.secret import delivered_reference
from workflows.rabbitmqvhost import bus, delivery, kind, provision, reasons, topology
from workflows.rabbitmqvhost.bus import Answers
from workflows.rabbitmqvhost.topology import Topology
from workflows.rabbitmqvhost.users import Users, UserTerms
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen, child_of
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready


@implements(kind.PROVISION)
async def provision_vhost(ctx: StepContext) -> Decision:
    """Makes the vhost, and makes, switches and removes generations of its user."""
    if ctx.options.backup:
        await stores.attend(ctx, ctx.plane.namespace)
    async with await children.projection_of(ctx) as projection:
        made = await children.read(ctx, projection)
        found = await broker.find(ctx.management, ctx.plane.namespace, made.cluster)
        if isinstance(found, Missing):
            if found.gone and made.cluster != bus.cluster_name(ctx.plane):
                return await _leave(ctx, projection, found)
            return Decision(verdict=not_ready(reasons.VHOST_READY, found.reason, found.message))
        is_new = not ctx.inputs.order.status.get("passwordGeneration")
        # An order that has users goes on, because the older ones still have to end.
        if is_new and (cause := found.unsupported(tls=delivery.has_tls(ctx.inputs.ref, ctx.plane, found.bus))):
            return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.NOT_SUPPORTED, cause))
        if is_new and ctx.options.backup and (fault := await stores.store_fault(ctx, ctx.plane.namespace)):
            return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.STORE_NOT_READY, fault))
        await ctx.record_cluster()
        await projection.get_missing(made.vhost(), delivered_reference(ctx.inputs.ref))
        return await _provision(ctx, projection, made, found)


@implements(kind.DELIVER)
async def deliver_vhost(ctx: StepContext) -> Decision:
    """Delivers the live generation, with the address that the order's cluster reaches."""
    made = await _topology(ctx)
    found = await broker.find(ctx.management, ctx.plane.namespace, made.cluster)
    if isinstance(found, Missing):
        return Decision(verdict=not_ready(DELIVERY_READY, found.reason, found.message))
    if isinstance(to := delivery.address(ctx.inputs.ref, ctx.plane, found.bus), Verdict):
        return Decision(verdict=to)
    tls = delivery.has_tls(ctx.inputs.ref, ctx.plane, found.bus)
    if tls and found.lacks:  # a delivery would take the CA out of a working Secret
        return Decision(verdict=not_ready(DELIVERY_READY, reasons.WAITING_FOR_ADMIN, found.lacks))
    number = users_in(ctx.inputs.order.status).generation or 0
    if not (password := await read_value(ctx, ctx.children, f"{topology.PASSWORD}{number}", "password")):
        message = f"The password of generation {number} is lost; the next generation is delivered."
        return Decision(verdict=not_ready(DELIVERY_READY, reasons.WAITING_FOR_PASSWORD, message, REFRESH_SECONDS))
    values = delivery.values(to, made.vhost_name, made.user_name(number), password, tls=tls)
    authority = found.certificate.authority
    additional = {delivery.CA: authority} if tls and authority else {}
    decision = await deliver(ctx, delivery.LAYOUT, values, additional)
    if not decision.verdict.status:
        return decision
    verdict = delivery.checked(decision.verdict, ctx.inputs.ref, to, found.bus, tls=tls)
    return replace(decision, verdict=verdict, fields={**decision.fields, "host": to.host, "port": to.port})


@implements(kind.ROTATION)
async def request_vhost_user(ctx: StepContext, generation: int) -> None:
    revoked = generation if ctx.inputs.order.revokes else 0
    await request_generation(ctx, BROKER_VHOST, "vhost", generation + 1, revoked)


async def _provision(ctx: StepContext, projection: Projection, made: Topology, found: Broker) -> Decision:
    order = ctx.inputs.order
    spec, status = RabbitMQVhostSpec.model_validate(order.spec), users_in(order.status)
    terms = UserTerms(
        children=ctx.children,
        delivered=delivered_reference(ctx.inputs.ref),
        schedule=spec.rotation,
        declared=spec.password_generation,
        paused=bool(order.paused),
        topology=made,
        bus=found.bus,
        limits=dict(ctx.options.vhost_limits),
    )

    tls = delivery.has_tls(ctx.inputs.ref, ctx.plane, found.bus)

    def users(answers: Answers) -> Users:
        return Users(replace(terms, answers=answers), status, projection.seen).recovered()

    async def ask() -> Answers:
        """The login follows the list of connections, which would otherwise contain it."""
        answers = await found.look(made, projection.seen, lambda answers: users(answers).wanted)
        wanted = users(answers).wanted
        await projection.get_missing(made.secret(wanted), made.user(wanted), made.permission(wanted))
        return replace(answers, logins=await found.logins(ctx, made, users(answers).to_try, tls=tls))

    def decide(answers: Answers, seen: Seen) -> Decision:
        return provision.decide(replace(terms, answers=answers), status, seen, retains=spec.deletion_policy != "Delete")

    return await children.converge(ctx, projection, ask, decide)


async def _leave(ctx: StepContext, projection: Projection, former: Missing) -> Decision:
    """The plane names another RabbitmqCluster now. The children for the former are deleted and made again."""
    declared = (topology.PERMISSIONS, topology.USERS, topology.VHOSTS)
    removing = await projection.drive(lambda seen: decide_removal(declared, ctx.marks, ctx.plane, seen))
    message = f"{former.message} The vhost is made again on {bus.cluster_name(ctx.plane)}, without its messages."
    return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.WAITING_FOR_VHOST, message), writes=removing.writes)


async def _topology(ctx: StepContext) -> Topology:
    raw = await ctx.management.get(BROKER_VHOST, ctx.plane.namespace, ctx.children.name("vhost"))
    return Topology(
        ctx.children, topology.cluster_of(child_of(BROKER_VHOST, raw)) if raw else bus.cluster_name(ctx.plane)
    )
