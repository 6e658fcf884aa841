"""Checks for orphaned children and claims, and for stuck deletions.

Children are listed before their orders are read, and each suspect is read again. An order that is deleted during the
check therefore causes no false alarm.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, Unregistered
from worker.cli.doctor.check import ASK, Check, fail, in_batches, ok, warn
from worker.cli.doctor.planes import planes_of
from worker.cli.explain.children import resources
from worker.cli.orders import Order, age
from worker.cli.reach import cause, forbidden
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import BROKER_VHOST, KORC_GROUP, LEASE, Kind
from workflows.api.meta import Meta
from workflows.children.declared import Beside
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile.naming import order_named, ownership_labels
from workflows.reconcile.order import OrderRef

AREA = "orders"
_PLATFORM_GROUPS = (KORC_GROUP, BROKER_VHOST.group)
"""The API groups of the children that the role `edit` cannot write."""
Place = tuple[Cluster, str | None, tuple[Kind, ...]]
"""A cluster, a namespace there or None for all, and the kinds that children of orders may be of."""


class Searched(NamedTuple):
    """The result of `search`.

    left       the children and claims without their order
    checked    the number of all children and claims
    forbidden  what the user may not list
    failed     what could not be read on a target cluster
    """

    left: list[Check]
    checked: int
    forbidden: list[str]
    failed: list[str]


class _Labelled(NamedTuple):
    """An object with the labels of an order."""

    cluster: Cluster
    kind: Kind
    meta: Object
    ref: OrderRef


async def children(clusters: Clusters, registry: Registry) -> list[Check]:
    """The doctor's checks. Those of the target clusters report what has failed there."""
    searched = await search(clusters, registry)
    found = [*(warn(AREA, text, ASK) for text in searched.forbidden), *searched.left]
    return found or [ok(AREA, f"no child and no claim is left without its order ({searched.checked} checked)")]


async def search(clusters: Clusters, registry: Registry, existing: Collection[OrderRef] = ()) -> Searched:
    """Children, in all namespaces of the management cluster and beside a Keystone elsewhere, whose order is gone.

    existing  orders that need not be read again
    """
    planes = await planes_of(clusters)
    failed: dict[str, None] = {}
    hidden: dict[str, dict[str, None]] = {}

    async def labelled(cluster: Cluster, namespace: str | None, kind: Kind, order: OrderKind) -> list[_Labelled]:
        place = (namespace or "all namespaces") + (f" on cluster {cluster.name}" if cluster.name else "")
        try:
            return await _labelled(cluster, namespace, kind, order)
        except Exception as error:
            if forbidden(error):
                hidden.setdefault(place, {})[kind.plural] = None
            elif cluster.name:
                failed[f"the children in {place} could not be listed: {cause(error)}"] = None
            else:
                raise
            return []

    places: list[Place] = [(clusters.management, None, (*resources(registry, *Beside), LEASE))]
    for plane in (each for each in planes if each.keystone_cluster):
        try:
            cluster = await clusters.get(plane.keystone_cluster)
            places.append((cluster, plane.keystone_namespace, resources(registry, Beside.KEYSTONE)))
        except Exception as error:
            failed[f"the children on cluster {plane.keystone_cluster} could not be listed: {cause(error)}"] = None
    lists = await in_batches(
        labelled(cluster, namespace, kind, order)
        for cluster, namespace, kinds in places
        for kind in kinds
        for order in registry
        if kind is LEASE or kind in resources([order], *Beside)
    )
    objects = [each for listed in lists for each in listed]
    homes = _homes(planes, objects)
    found = [each for each in objects if each.meta["namespace"] in homes or _is_beside_its_order(each, registry)]
    left = await _without_order(clusters, registry, [each for each in found if each.ref not in existing])
    refused = [f"you may not list {', '.join(kinds)} in {place}" for place, kinds in hidden.items()]
    return Searched(left, len(found), refused, list(failed))


async def _labelled(cluster: Cluster, namespace: str | None, kind: Kind, order: OrderKind) -> list[_Labelled]:
    labels = {f"c5c3.io/{order.name.lower()}-name": None}
    found = []
    with suppress(NotServed):
        async for page in cluster.pages(kind, namespace, labels=labels, metadata_only=True):
            for item in page["items"]:
                meta = {**item["metadata"], "managedFields": ()}  # most of its size
                if ref := order_named(order.name, meta.get("labels") or {}, at_home=not order.on_targets):
                    found.append(_Labelled(cluster, kind, meta, ref))
    return found


def _homes(planes: Sequence[ControlPlane], objects: Sequence[_Labelled]) -> set[str]:
    """The namespaces in which labels can be trusted. A deleted plane's is known by the resources that it has left."""
    homes = {name for plane in planes for name in (plane.namespace, plane.keystone_namespace)}
    return homes | {each.meta["namespace"] for each in objects if each.kind.group in _PLATFORM_GROUPS}


def _is_beside_its_order(found: _Labelled, registry: Registry) -> bool:
    """True if the order's teardown would delete the object from its own namespace. Tenants can set any label there."""
    order = registry[found.ref.kind]
    if found.ref.cluster or found.meta["namespace"] != found.ref.namespace:
        return False
    if found.kind not in resources([order], Beside.ORDER):
        return False
    return order.marks(found.ref, "").sweeps(found.kind, Meta.model_validate(found.meta))


async def _without_order(clusters: Clusters, registry: Registry, suspects: Sequence[_Labelled]) -> list[Check]:
    refs = {each.ref for each in suspects}
    answers: dict[OrderRef, str] = {}

    async def check(cluster: str) -> None:
        there = [ref for ref in refs if ref.cluster == cluster]
        reasons = await in_batches(_why_gone(clusters, registry[ref.kind], ref) for ref in there)
        answers.update(zip(there, reasons, strict=True))

    await asyncio.gather(*map(check, {ref.cluster for ref in refs}))
    return [_left(each, answers[each.ref]) for each in suspects if answers[each.ref] and await _still_exists(each)]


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


async def _still_exists(found: _Labelled) -> bool:
    meta = found.meta
    listed = await found.cluster.list(found.kind, meta["namespace"], name=meta["name"], metadata_only=True)
    return any(each["metadata"]["uid"] == meta["uid"] for each in listed["items"])


def _left(found: _Labelled, gone: str) -> Check:
    cluster, kind, meta, ref = found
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
