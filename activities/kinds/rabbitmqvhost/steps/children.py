"""Reads the order's children, and drives a decision that also depends on the broker's answers."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from activities.api.children.manifests import ChildManifests, parse_generation
from activities.api.kubernetes.kinds import BROKER_USER, BROKER_VHOST, SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import ObjectKey, Observed
from activities.clients import rabbitmq
from activities.clients.kube.cluster import Object
from activities.delivery.passwords import generate
from activities.delivery.steps.secrets import with_values
from activities.engine.context import StepContext
from activities.engine.projection import DecisionWithWrites, Projection
from activities.kinds.rabbitmqvhost import bus
from activities.kinds.rabbitmqvhost.bus import BrokerReport
from activities.kinds.rabbitmqvhost.topology import KINDS, Topology, cluster_of

_MOST_ROUNDS = 8
_PAUSE_SECONDS = 0.4
"""The operator reports nothing when it has declared a child again, so the next login follows after a pause."""


class _BrokerReportOutdated(Exception):
    """A User or the Vhost has gone since the broker was asked."""


async def projection_of(ctx: StepContext) -> Projection:
    """Returns a `Projection` that fills each new Secret with its user's name and a new password."""
    return await ctx.projection(fill=partial(_fill_user_secret, Topology(_manifests(ctx), "", ctx.inputs.ref)))


async def read(ctx: StepContext, projection: Projection) -> Topology:
    """Reads the order's children into the projection, and returns the builder of their manifests."""
    children = _manifests(ctx)
    await projection.list(children.plane.namespace, (*KINDS, SECRET), contents=True)
    # An existing child cannot move to another broker, so its broker takes precedence over the ControlPlane's.
    for child in projection.observed.children.values():
        if child.kind in KINDS and ctx.marks.may_sweep(child.kind, child.metadata):
            return Topology(children, cluster_of(child), ctx.inputs.ref)
    return Topology(children, bus.cluster_name(ctx.inputs.plane), ctx.inputs.ref)


async def converge[D: DecisionWithWrites](
    ctx: StepContext,
    projection: Projection,
    fetch_report: Callable[[], Awaitable[BrokerReport]],
    decide: Callable[[BrokerReport, Observed], D],
) -> D:
    """Asks the broker, decides and writes, and repeats that while the children change."""
    changed = False
    for _ in range(_MOST_ROUNDS):
        before = projection.observed.children
        report = await fetch_report()
        try:
            decision = await _drive(projection, set(before), partial(decide, report))
        except _BrokerReportOutdated:
            continue

        # Run one more round if the previous round requested a repair that the broker does not show yet.
        awaits_repair = changed and report.needs_repair
        changed = projection.observed.children != before
        if ctx.read_only or ctx.seconds_left < rabbitmq.SECONDS:
            return decision
        if not changed and not awaits_repair:
            return decision
        await asyncio.sleep(_PAUSE_SECONDS if report.needs_repair else 0)
    return decide(await fetch_report(), projection.observed)


async def _drive[D: DecisionWithWrites](
    projection: Projection, known_children: set[ObjectKey], decide: Callable[[Observed], D]
) -> D:
    """Drives the decision until a User or the Vhost disappears.

    `known_children` are the children when the broker was asked.
    """

    def decide_unless_outdated(observed: Observed) -> D:
        # Query the broker again once a User or Vhost object is gone. The old report still lists the deleted user, so
        # the decision would recreate its object.
        if any(key.kind in (BROKER_USER, BROKER_VHOST) for key in known_children - observed.children.keys()):
            raise _BrokerReportOutdated
        known_children.update(observed.children)
        return decide(observed)

    return await projection.drive(decide_unless_outdated)


def _manifests(ctx: StepContext) -> ChildManifests:
    """Returns the builder of the order's manifests. It works without the plane, as the teardown may have none."""
    stand_in = ControlPlane(metadata=Meta(name="", namespace=ctx.inputs.order.plane_namespace))
    return ChildManifests(ctx.marks, ctx.inputs.plane or stand_in)


def _fill_user_secret(topology: Topology, body: Object) -> Object:
    if body["kind"] != SECRET:
        return body
    generation = parse_generation(body["metadata"]["name"].rpartition("-v")[2])
    return with_values(body, {"username": topology.user_name(generation), "password": generate()})
