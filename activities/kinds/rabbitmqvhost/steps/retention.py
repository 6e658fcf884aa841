"""Records the namespace of a retained vhost, and withholds the vhost from any other (`activities.api.orders.origin`).

The record's Lease lacks the order's labels, so it outlasts the order. A teardown deletes it once the broker has no such
vhost. Its own label lets a ControlPlane in another namespace find it, if that reaches the broker at the same URL.
A Lease without that label is from an order that has only asked for the vhost, and shows no ownership.
"""

import hashlib
from dataclasses import replace
from datetime import UTC, datetime

from activities.api.children.ownership import includes
from activities.api.kubernetes.kinds import LEASE
from activities.api.orders import origin
from activities.api.orders.origin import Origin
from activities.api.steps.decision import Observed
from activities.api.steps.payloads import PrefixState
from activities.clients.kube.cluster import Object
from activities.clients.kube.other_planes import list_in_plane_namespaces
from activities.engine import claims
from activities.engine.context import StepContext
from activities.kinds.rabbitmqvhost.bus import BrokerReport
from activities.kinds.rabbitmqvhost.topology import RETAINED_VHOST, STRAY, TAG, Topology


async def check(
    ctx: StepContext, topology: Topology, observed: Observed, report: BrokerReport, url: str
) -> BrokerReport:
    """Sets `is_withheld` if the broker has the order's vhost, and nothing shows that it is from this namespace.

    url  the URL of the broker's management API
    """
    if report.tags is None or report.is_foreign or has_children(ctx, observed):
        return report
    order = ctx.inputs.order
    lease = await _read(ctx, topology)
    recorded = Origin.of(lease)
    is_unused = TAG not in report.tags and not report.permitted_users
    if order.deleted and is_unused and lease and RETAINED_VHOST not in (lease["metadata"].get("labels") or {}):
        await forget(ctx, topology)
        return report
    if order.namespace_uid and recorded.namespace_uid == order.namespace_uid:
        return report
    if lease is None and _has_lost_its_children(ctx):
        return report
    if not recorded.namespace_uid and await _is_recorded_beside_another_plane(ctx, topology, url):
        return report
    if order.namespace_uid and not order.deleted:
        if lease is None and is_unused:
            # No order has created this vhost. If an administrator tags it for this order, it is for this namespace.
            await _write(ctx, topology, lease, origin.replacement(order.namespace_uid, datetime.now(UTC)))
            return report
        if recorded.rejected_uid != order.namespace_uid:
            # `hand-over` needs a Lease, which a vhost that an earlier release has retained does not have yet.
            await _write(ctx, topology, lease, {origin.REJECTED_UID: order.namespace_uid})
    return replace(report, is_withheld=True)


def has_children(ctx: StepContext, observed: Observed) -> bool:
    """True if the order has a child, other than those with which any teardown removes a stray user."""
    return any(
        ctx.marks.may_sweep(child.kind, child.metadata) and not child.metadata.name.startswith(ctx.marks.prefix + STRAY)
        for child in observed.children.values()
    )


async def record(ctx: StepContext, topology: Topology, url: str = "") -> None:
    """Records that the vhost is from the order's namespace. Call it before the order's children are deleted."""
    namespace_uid = ctx.inputs.order.namespace_uid
    if ctx.read_only or not namespace_uid:
        return
    lease = await _read(ctx, topology)
    recorded = Origin.of(lease)
    labels = _label(topology, url) if url else {}
    has_label = lease is not None and includes(lease["metadata"].get("labels") or {}, labels)
    if recorded.namespace_uid != namespace_uid or recorded.rejected_uid or not has_label:
        await _write(ctx, topology, lease, origin.replacement(namespace_uid, datetime.now(UTC)), labels)


async def forget(ctx: StepContext, topology: Topology) -> None:
    """Deletes the record of a vhost that no longer exists, or that no order has used."""
    if not ctx.read_only and (lease := await _read(ctx, topology)):
        meta = lease["metadata"]
        await ctx.writer.delete(LEASE, meta["namespace"], meta["name"], meta["uid"])


def _has_lost_its_children(ctx: StepContext) -> bool:
    """True if the status shows that the order has used the vhost. On a target cluster, it needs its prefix too."""
    order = ctx.inputs.order
    # A teardown checks a target cluster's status against the order's claims itself.
    is_credible = not ctx.inputs.ref.cluster or order.prefix is PrefixState.OWN or order.deleted is not None
    return is_credible and bool(order.status.get("vhost"))


async def _is_recorded_beside_another_plane(ctx: StepContext, topology: Topology, url: str) -> bool:
    order = ctx.inputs.order
    if not order.namespace_uid:
        return False
    leases = await list_in_plane_namespaces(ctx.management, LEASE, order.plane_namespace, labels=_label(topology, url))
    return any(Origin.of(lease).namespace_uid == order.namespace_uid for lease in leases)


def _label(topology: Topology, url: str) -> dict[str, str]:
    return {RETAINED_VHOST: hashlib.sha256(f"{url}/{topology.owner_tag}".encode()).hexdigest()[:40]}


def _lease_name(topology: Topology) -> str:
    # Include the broker, because two ControlPlanes in one namespace can each have a vhost of this name.
    digest = hashlib.sha256(f"{topology.cluster}/{topology.owner_tag}".encode()).hexdigest()
    return f"c5c3-vhost-{topology.vhost_name}-{digest[:32]}"


async def _read(ctx: StepContext, topology: Topology) -> Object | None:
    return await ctx.management.get(LEASE, ctx.inputs.order.plane_namespace, _lease_name(topology))


async def _write(
    ctx: StepContext,
    topology: Topology,
    lease: Object | None,
    annotations: dict[str, str | None],
    labels: dict[str, str] | None = None,
) -> None:
    if ctx.read_only:
        return
    writer = ctx.unclaiming_writer
    namespace, name, holder = ctx.inputs.order.plane_namespace, _lease_name(topology), ctx.inputs.ref.workflow_id
    if lease is None:
        values = {key: value for key, value in annotations.items() if value}
        await writer.create(LEASE, claims.manifest(namespace, name, holder, labels or {}, values))
        return
    meta = {"resourceVersion": lease["metadata"]["resourceVersion"], "annotations": annotations, "labels": labels or {}}
    await writer.patch(LEASE, namespace, name, {"metadata": meta, "spec": {"holderIdentity": holder}})
