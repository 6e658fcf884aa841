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
from worker.cli.doctor.check import AS_ADMINISTRATOR, Check, fail, ok, warn
from worker.cli.explain.children import resources
from worker.cli.orders import Order, age
from worker.cli.reach import cause, forbidden
from worker.cli.reads import in_batches, planes_of
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import BROKER_VHOST, KORC_GROUP, LEASE, Kind
from workflows.api.meta import Meta
from workflows.children.declared import Beside
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile.conditions import PAUSED
from workflows.reconcile.naming import order_named, ownership_labels
from workflows.reconcile.order import OrderRef

AREA = "orders"
_HELD = "ReferencedBy"
"""The beginning of the reasons of a deletion that other orders hold."""
_PLATFORM_GROUPS = (KORC_GROUP, BROKER_VHOST.group)
"""The API groups of the children that the role `edit` cannot write."""
_Location = tuple[Cluster, str | None, tuple[Kind, ...]]
"""Where to search: a cluster, a namespace there or None for all, and the kinds of children."""


class Searched(NamedTuple):
    """The result of `search`.

    left       the children and claims without their order
    checked    the number of all children and claims
    forbidden  what the user may not list
    failed     what could not be read on a target cluster
    forgeable  those of `left` that are in a tenant's namespace, where the tenant can have made them
    """

    left: list[Check]
    checked: int
    forbidden: list[str]
    failed: list[str]
    forgeable: list[Check]


class _Candidate(NamedTuple):
    """An object that has the labels of the order `ref`."""

    cluster: Cluster
    kind: Kind
    meta: Object
    ref: OrderRef


async def children(clusters: Clusters, registry: Registry) -> list[Check]:
    """Reports each child and claim whose order is gone. A target cluster that does not answer is reported elsewhere."""
    searched = await search(clusters, registry)
    checks = [warn(AREA, text, AS_ADMINISTRATOR) for text in searched.forbidden]
    forgeable = {check.text for check in searched.forgeable}
    checks += [warn(AREA, check.text, check.remedy) if check.text in forgeable else check for check in searched.left]
    return checks or [ok(AREA, f"no child and no claim is left without its order ({searched.checked} checked)")]


async def search(clusters: Clusters, registry: Registry, existing: Collection[OrderRef] = ()) -> Searched:
    """Finds the children and claims whose order is gone, on the management cluster and beside each plane's Keystone.

    existing  orders that need not be read again
    """
    planes = await planes_of(clusters)
    failed: dict[str, None] = {}
    hidden: dict[str, dict[str, None]] = {}

    async def labelled(cluster: Cluster, namespace: str | None, kind: Kind, order: OrderKind) -> list[_Candidate]:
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

    places: list[_Location] = [(clusters.management, None, (*resources(registry, *Beside), LEASE))]
    for plane in planes:
        if not plane.keystone_cluster:
            continue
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
    candidates = [candidate for listed in lists for candidate in listed]
    trusted = _trusted_namespaces(planes, candidates)
    genuine = [
        child for child in candidates if child.meta["namespace"] in trusted or _is_beside_its_order(child, registry)
    ]
    suspects = [child for child in genuine if child.ref not in existing]
    left = await _without_order(clusters, registry, [each for each in suspects if each.meta["namespace"] in trusted])
    beside_orders = [each for each in suspects if each.meta["namespace"] not in trusted]
    forgeable = await _without_order(clusters, registry, beside_orders)
    refused = [f"you may not list {', '.join(kinds)} in {place}" for place, kinds in hidden.items()]
    return Searched([*left, *forgeable], len(genuine), refused, list(failed), forgeable)


async def _labelled(cluster: Cluster, namespace: str | None, kind: Kind, order: OrderKind) -> list[_Candidate]:
    labels = {f"c5c3.io/{order.name.lower()}-name": None}
    candidates = []
    with suppress(NotServed):
        async for page in cluster.pages(kind, namespace, labels=labels, metadata_only=True):
            for item in page["items"]:
                meta = {**item["metadata"], "managedFields": ()}  # most of its size
                if ref := order_named(order.name, meta.get("labels") or {}, at_home=not order.on_targets):
                    candidates.append(_Candidate(cluster, kind, meta, ref))
    return candidates


def _trusted_namespaces(planes: Sequence[ControlPlane], objects: Sequence[_Candidate]) -> set[str]:
    """Returns the namespaces of planes and of their Keystones, in which tenants cannot forge an order's labels."""
    namespaces = {name for plane in planes for name in (plane.namespace, plane.keystone_namespace)}
    # A deleted plane's namespace is known by the children there that tenants cannot write.
    return namespaces | {
        candidate.meta["namespace"] for candidate in objects if candidate.kind.group in _PLATFORM_GROUPS
    }


def _is_beside_its_order(candidate: _Candidate, registry: Registry) -> bool:
    """True if the object is in its order's own namespace, and the teardown would have deleted it there."""
    order = registry[candidate.ref.kind]
    if candidate.ref.cluster or candidate.meta["namespace"] != candidate.ref.namespace:
        return False
    if candidate.kind not in resources([order], Beside.ORDER):
        return False
    return order.marks(candidate.ref, "").sweeps(candidate.kind, Meta.model_validate(candidate.meta))


async def _without_order(clusters: Clusters, registry: Registry, suspects: Sequence[_Candidate]) -> list[Check]:
    refs = {suspect.ref for suspect in suspects}
    answers: dict[OrderRef, str] = {}

    async def check(cluster: str) -> None:
        there = [ref for ref in refs if ref.cluster == cluster]
        reasons = await in_batches(_why_gone(clusters, registry[ref.kind], ref) for ref in there)
        answers.update(zip(there, reasons, strict=True))

    await asyncio.gather(*map(check, {ref.cluster for ref in refs}))
    return [
        _left(suspect, answers[suspect.ref])
        for suspect in suspects
        if answers[suspect.ref] and await _still_exists(suspect)
    ]


async def _why_gone(clusters: Clusters, order: OrderKind, ref: OrderRef) -> str:
    """Returns why the order counts as gone. Empty if it exists or cannot be read."""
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
    """True if the order may still exist, under a new name of its cluster.

    The sign for that is a claim that has the labels of `ref`, but another workflow id as its holder.
    """
    try:
        claims = await clusters.management.list(LEASE, labels=ownership_labels(ref))
    except ClusterError:
        return True  # without the answer, no deletion is advised
    return any((claim.get("spec") or {}).get("holderIdentity") != ref.workflow_id for claim in claims["items"])


async def _still_exists(candidate: _Candidate) -> bool:
    meta = candidate.meta
    listed = await candidate.cluster.list(candidate.kind, meta["namespace"], name=meta["name"], metadata_only=True)
    return any(raw["metadata"]["uid"] == meta["uid"] for raw in listed["items"])


def _left(candidate: _Candidate, gone: str) -> Check:
    cluster, kind, meta, ref = candidate
    what = "claim" if kind is LEASE else "child"
    at = f" on cluster {cluster.name}" if cluster.name else ""
    text = f"the {what} {kind.kind} {meta['namespace']}/{meta['name']}{at} of {ref.workflow_id} is left: {gone}"
    resource = f"{kind.plural}.{kind.group}" if kind.group else kind.plural
    remedy = f"inspect it, then{at}: kubectl -n {meta['namespace']} delete {resource} {meta['name']}"
    if kind.group == KORC_GROUP:
        remedy += " (if it is managed, this also deletes its resource in OpenStack)"
    if meta.get("deletionTimestamp"):
        holders = ", ".join(meta.get("finalizers") or []) or "nobody"
        return warn(
            AREA, f"{text}; it is being deleted, held by {holders}", "check its controller and the object's conditions"
        )
    return fail(AREA, text, remedy)


def stuck(orders: Sequence[Order], seconds: float) -> list[Check]:
    """Reports orders whose deletion the product's finalizer has held for more than `seconds`."""
    since = datetime.now(UTC) - timedelta(seconds=seconds)
    checks = []
    for order in orders:
        if order.finalized and order.deleting is not None and order.deleting < since:
            subject = f"{order.kind} {order.ref.key} on {order.cluster}"
            text = f"{subject} is being deleted for {age(order.deleting)}: {order.message}"
            # The installation is not at fault if the tenant has paused the order, or has orders that refer to it.
            is_tenants = order.reason == PAUSED or any(reason.startswith(_HELD) for reason in order.reasons)
            result = warn if is_tenants else fail
            checks.append(result(AREA, text, f"c5c3-orders explain {order.kind} {order.place}"))
    return checks or [ok(AREA, f"no deletion takes longer than {seconds:g} s")]
