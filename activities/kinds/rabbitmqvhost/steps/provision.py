"""The steps of a RabbitMQVhost, and its rotation."""

from dataclasses import replace
from datetime import UTC, datetime

from activities.api.children.manifests import read_revoked_generation
from activities.api.children.removal import decide_removal
from activities.api.kubernetes.kinds import BROKER_VHOST
from activities.api.orders import origin
from activities.api.orders.verdict import REFRESH_SECONDS, not_ready
from activities.api.specs.rabbitmqvhost import RabbitMQVhostSpec, users_from_status
from activities.api.steps.decision import Decision, Observed, parse_child
from activities.clients.errors import StepError
from activities.delivery.backup import DELIVERY_READY
from activities.delivery.secret import delivered_reference
from activities.delivery.steps import stores
from activities.delivery.steps.secrets import deliver, read_value, request_generation
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import implements, step
from activities.kinds.rabbitmqvhost import bus, delivery, kind, provision, reasons
from activities.kinds.rabbitmqvhost.bus import BrokerReport
from activities.kinds.rabbitmqvhost.steps import broker, children, retention
from activities.kinds.rabbitmqvhost.steps.broker import Broker, BrokerLookupError
from activities.kinds.rabbitmqvhost.topology import PASSWORD, PERMISSIONS, USERS, VHOSTS, Topology, cluster_of
from activities.kinds.rabbitmqvhost.users import UserGenerations, UserTerms


@step(kind.KIND, kind.VHOST_READY, "provision the vhost of {order}")
async def provision_vhost(ctx: StepContext) -> Decision:
    """Makes the vhost, and makes, switches and removes generations of its user."""
    if ctx.options.backup:
        await stores.help_store_recover(ctx, ctx.plane.namespace)
    async with await children.projection_of(ctx) as projection:
        topology = await children.read(ctx, projection)
        try:
            broker_client = await broker.find(ctx.management, ctx.plane.namespace, topology.cluster)
        except BrokerLookupError as error:
            if error.gone and topology.cluster != bus.cluster_name(ctx.plane):
                return await _move_to_new_broker(ctx, projection, str(error))
            return Decision(verdict=not_ready(reasons.VHOST_READY, error.reason, str(error)))
        if refusal := await _check_new_order(ctx, broker_client):
            return refusal
        await ctx.record_cluster()
        await projection.get_missing(topology.vhost(), delivered_reference(ctx.inputs.ref))
        return await _provision(ctx, projection, topology, broker_client)


@step(kind.KIND, kind.DELIVERY_READY, "deliver the transport URL of {order}")
async def deliver_vhost(ctx: StepContext) -> Decision:
    """Delivers the live generation, with the address that the order's cluster reaches."""
    ref = ctx.inputs.ref
    raw = await ctx.management.get(BROKER_VHOST, ctx.plane.namespace, ctx.children.name("vhost"))
    vhost = parse_child(BROKER_VHOST, raw) if raw else None
    topology = Topology(ctx.children, cluster_of(vhost) if vhost else bus.cluster_name(ctx.plane), ref)
    try:
        broker_client = await broker.find(ctx.management, ctx.plane.namespace, topology.cluster)
    except BrokerLookupError as error:
        return Decision(verdict=not_ready(DELIVERY_READY, error.reason, str(error)))
    address = delivery.address(ref, ctx.plane, broker_client.cluster)
    if address is None:
        return Decision(verdict=delivery.report_missing_address(ref, ctx.plane, broker_client.cluster))
    tls = delivery.has_tls(ref, ctx.plane, broker_client.cluster)
    # Wait for the missing TLS Secret, because delivering now would remove the CA from the order's working Secret.
    if tls and broker_client.missing_secret:
        return Decision(verdict=not_ready(DELIVERY_READY, reasons.WAITING_FOR_ADMIN, broker_client.missing_secret))

    users = users_from_status(ctx.inputs.order.status)
    generation = users.generation or 0
    password = await read_value(ctx, ctx.children, f"{PASSWORD}{generation}", "password")
    if not password:
        message = (
            f"The password of the RabbitMQ user (generation {generation}) is missing. A new user and password will be"
            " delivered instead."
        )
        return Decision(verdict=not_ready(DELIVERY_READY, reasons.WAITING_FOR_PASSWORD, message, REFRESH_SECONDS))

    values = delivery.secret_values(address, topology.vhost_name, topology.user_name(generation), password, tls=tls)
    additional = {}
    if tls and broker_client.certificate.ca_pem:
        additional[delivery.CA] = broker_client.certificate.ca_pem
    # After `rotate --now`, do not wait for the backup, because the leaked user stays valid until
    # its successor is delivered.
    is_revoking = (users.revoked_generation or 0) < read_revoked_generation(vhost)
    decision = await deliver(ctx, delivery.LAYOUT, values, additional, users.last_rotation if is_revoking else None)
    if not decision.verdict.status:
        return decision
    verdict = delivery.check_certificate(decision.verdict, ref, address, broker_client.cluster, tls=tls)
    return replace(decision, verdict=verdict, fields={**decision.fields, "host": address.host, "port": address.port})


@implements(kind.HAS_VHOST)
async def has_vhost(ctx: StepContext) -> bool:
    """True if the broker has a vhost that the order may reclaim. Raises `StepError` if the broker does not respond."""
    topology = Topology(ctx.children, bus.cluster_name(ctx.plane), ctx.inputs.ref)
    try:
        broker_client = await broker.find(ctx.management, ctx.plane.namespace, topology.cluster)
    except BrokerLookupError:
        # The provisioning step reports this error, and creates nothing.
        return False
    report = await broker_client.fetch_report(ctx, topology, Observed(now=datetime.now(UTC)))
    if report.error:
        raise StepError(report.error)
    return report.tags is not None and not report.is_foreign


@implements(kind.ROTATION)
async def request_vhost_user(ctx: StepContext, generation: int) -> None:
    leaked = generation if ctx.inputs.order.revokes else 0
    await request_generation(ctx, BROKER_VHOST, "vhost", generation + 1, leaked)


async def _check_new_order(ctx: StepContext, broker_client: Broker) -> Decision | None:
    """Refuses a new order if the broker admits no password or the store for the backup is not ready. Else None."""
    if ctx.inputs.order.status.get("passwordGeneration"):
        # Never block an order that already has users, because its replaced users still have to be deleted.
        return None
    if cause := broker_client.describe_unsupported(
        tls=delivery.has_tls(ctx.inputs.ref, ctx.plane, broker_client.cluster)
    ):
        return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.NOT_SUPPORTED, cause))
    if fault := await stores.backup_fault(ctx):
        return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.STORE_NOT_READY, fault))
    return None


async def _provision(ctx: StepContext, projection: Projection, topology: Topology, broker_client: Broker) -> Decision:
    order = ctx.inputs.order
    spec = RabbitMQVhostSpec.model_validate(order.spec)
    status = users_from_status(order.status)
    tls = delivery.has_tls(ctx.inputs.ref, ctx.plane, broker_client.cluster)
    terms = UserTerms(
        children=ctx.children,
        delivered_secret=delivered_reference(ctx.inputs.ref),
        schedule=spec.rotation,
        spec_generation=spec.password_generation,
        paused=bool(order.paused),
        topology=topology,
        broker=broker_client.cluster,
        limits=dict(ctx.options.vhost_limits),
        management_access=spec.management_access,
    )

    def users(report: BrokerReport) -> UserGenerations:
        return UserGenerations(replace(terms, report=report), status, projection.observed).with_recovered_status()

    async def ask() -> BrokerReport:
        report = await broker_client.fetch_report(
            ctx, topology, projection.observed, lambda report: users(report).desired
        )
        report = await retention.check(ctx, topology, projection.observed, report, broker_client.cluster.management_url)
        desired_generation = users(report).desired
        await projection.get_missing(
            topology.secret(desired_generation),
            topology.user(desired_generation),
            topology.permission(desired_generation),
        )
        # Test the credentials last, so that the test connections do not appear in the broker's list of connections.
        return replace(
            report, logins=await broker_client.test_logins(ctx, topology, users(report).logins_to_try, tls=tls)
        )

    def decide(report: BrokerReport, observed: Observed) -> Decision:
        if report.is_withheld:
            gate = origin.earlier_namespace_failure(ctx.inputs.ref, order.plane_key, order.namespace_uid)
            return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.COLLISION, gate.message, gate.requeue_after))
        return provision.decide(
            replace(terms, report=report), status, observed, retain=spec.deletion_policy != "Delete"
        )

    return await children.converge(ctx, projection, ask, decide)


async def _move_to_new_broker(ctx: StepContext, projection: Projection, cause: str) -> Decision:
    """Deletes the children of a RabbitmqCluster that is gone, so that they are made again for the plane's new one."""
    declared = (PERMISSIONS, USERS, VHOSTS)
    removal = await projection.drive(lambda observed: decide_removal(declared, ctx.marks, ctx.plane, observed))
    message = f"{cause} The vhost will be recreated on {bus.cluster_name(ctx.plane)}, without its messages."
    return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.WAITING_FOR_VHOST, message), writes=removal.writes)
