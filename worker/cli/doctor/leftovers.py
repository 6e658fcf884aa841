"""Checks for orphaned children and claims, and for stuck deletions.

Children are listed before their orders are read, and each suspect is read again. An order that is deleted during the
check therefore causes no false alarm.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, Unregistered
from worker.cli.doctor.check import ASK, Check, fail, in_batches, ok, warn
from worker.cli.doctor.planes import planes_of
from worker.cli.explain.children import resources
from worker.cli.orders import Order, age
from worker.cli.reach import forbidden
from workflows.api.kinds import KORC_GROUP, LEASE, Kind
from workflows.children.declared import Beside
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile.naming import order_named, ownership_labels
from workflows.reconcile.order import OrderRef

AREA = "orders"
Place = tuple[Cluster, str | None, tuple[Kind, ...]]
"""A cluster, a namespace there or None for all, and the kinds that children of orders may be of."""


async def children(clusters: Clusters, registry: Registry) -> list[Check]:
    """Children, in all namespaces of the management cluster and beside a Keystone elsewhere, whose order is gone."""
    places: list[Place] = [(clusters.management, None, (*resources(registry, *Beside), LEASE))]
    places += await _beside_keystones(clusters, resources(registry, Beside.KEYSTONE))
    queries = [
        (cluster, kind, order, namespace)
        for cluster, namespace, kinds in places
        for kind in kinds
        for order in registry
        if kind is LEASE or kind in resources([order], *Beside)
    ]
    listed = await in_batches(_labelled(*query) for query in queries)
    hidden: dict[str, dict[str, None]] = {}
    for (cluster, kind, _, namespace), items in zip(queries, listed, strict=True):
        if items is None:
            place = (namespace or "all namespaces") + (f" on cluster {cluster.name}" if cluster.name else "")
            hidden.setdefault(place, {})[kind.plural] = None
    suspects = [
        (cluster, kind, item, ref)
        for (cluster, kind, order, _), items in zip(queries, listed, strict=True)
        for item in items or ()
        if (ref := _order_of(order, item)) is not None
    ]
    refs = {ref for *_, ref in suspects}
    answers: dict[OrderRef, str] = {}

    async def check(cluster: str) -> None:
        there = [ref for ref in refs if ref.cluster == cluster]
        reasons = await in_batches(_why_gone(clusters, registry[ref.kind], ref) for ref in there)
        answers.update(zip(there, reasons, strict=True))

    await asyncio.gather(*map(check, {ref.cluster for ref in refs}))
    found = [warn(AREA, f"you may not list {', '.join(kinds)} in {place}", ASK) for place, kinds in hidden.items()]
    for cluster, kind, item, ref in suspects:
        if (gone := answers[ref]) and await _still_exists(cluster, kind, item):
            found.append(_left(cluster, kind, item, ref, gone))
    return found or [ok(AREA, f"no child and no claim is left without its order ({len(suspects)} checked)")]


async def _beside_keystones(clusters: Clusters, kinds: tuple[Kind, ...]) -> list[Place]:
    """The Keystone namespaces on target clusters. Labels on Databases in other namespaces cannot be trusted."""
    found: list[Place] = []
    for plane in await planes_of(clusters):
        if plane.keystone_cluster:
            with suppress(Exception):  # reported by the checks of planes
                cluster = await clusters.get(plane.keystone_cluster)
                found.append((cluster, plane.keystone_namespace, kinds))
    return found


async def _labelled(cluster: Cluster, kind: Kind, order: OrderKind, namespace: str | None) -> list[Object] | None:
    """Lists the labelled objects, or returns None if that is forbidden."""
    labels = {f"c5c3.io/{order.name.lower()}-name": None}
    try:
        listed = await cluster.list(kind, namespace, labels=labels, metadata_only=True)
    except NotServed:
        return []
    except Exception as error:
        if forbidden(error):
            return None
        if cluster.name:
            return []  # reported by the checks of target clusters
        raise
    return list(listed["items"])


def _order_of(order: OrderKind, item: Object) -> OrderRef | None:
    return order_named(order.name, item["metadata"].get("labels") or {}, at_home=not order.on_targets)


async def _why_gone(clusters: Clusters, order: OrderKind, ref: OrderRef) -> str:
    """The reason why the order counts as gone. Empty if it exists or cannot be read."""
    try:
        home = await clusters.get(ref.cluster)
        live = await home.get(order.resource, ref.namespace, ref.name)
    except Unregistered:
        if await _renamed(clusters, ref):
            return ""
        return f"its cluster {ref.cluster} is not registered any more"
    except Exception:
        return ""  # reported by the checks of target clusters
    return "" if live else "its order is gone"


async def _renamed(clusters: Clusters, ref: OrderRef) -> bool:
    """True if the order continues under another cluster name. Its claim then keeps the old labels."""
    try:
        claims = await clusters.management.list(LEASE, labels=ownership_labels(ref))
    except ClusterError:
        return True
    return any((each.get("spec") or {}).get("holderIdentity") != ref.workflow_id for each in claims["items"])


async def _still_exists(cluster: Cluster, kind: Kind, item: Object) -> bool:
    meta = item["metadata"]
    listed = await cluster.list(kind, meta["namespace"], name=meta["name"], metadata_only=True)
    return any(each["metadata"]["uid"] == meta["uid"] for each in listed["items"])


def _left(cluster: Cluster, kind: Kind, item: Object, ref: OrderRef, gone: str) -> Check:
    meta = item["metadata"]
    what = "claim" if kind is LEASE else "child"
    at = f" on cluster {cluster.name}" if cluster.name else ""
    text = f"the {what} {kind.kind} {meta['namespace']}/{meta['name']}{at} of {ref.workflow_id} is left: {gone}"
    resource = f"{kind.plural}.{kind.group}" if kind.group else kind.plural
    remedy = f"inspect it, then{at}: kubectl -n {meta['namespace']} delete {resource} {meta['name']}"
    if kind.group == KORC_GROUP:
        remedy += " (if it is managed, this also deletes its resource in OpenStack)"
    if meta.get("deletionTimestamp"):
        held = ", ".join(meta.get("finalizers") or []) or "nobody"
        return warn(
            AREA, f"{text}; it is being deleted, held by {held}", "check its controller and the object's conditions"
        )
    return fail(AREA, text, remedy)


def stuck(orders: Sequence[Order], seconds: float) -> list[Check]:
    """Reports orders whose deletion the product's finalizer has held for more than `seconds`."""
    since = datetime.now(UTC) - timedelta(seconds=seconds)
    found = [
        fail(
            AREA,
            f"{each.kind} {each.ref.key} on {each.cluster} is being deleted for {age(each.deleting)}: {each.message}",
            f"c5c3-orders explain {each.kind} {each.ref.workflow_id.partition(':')[2]}",
        )
        for each in orders
        if each.finalized and each.deleting is not None and each.deleting < since
    ]
    return found or [ok(AREA, f"no deletion takes longer than {seconds:g} s")]
