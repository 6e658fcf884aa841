"""Finds the cluster name under which an order on a target cluster has its children.

Children and claims keep the cluster name under which they were created, in their labels. The locator lists them by the
order's kind, namespace and name, so the result depends on neither spec, status nor UID. Those under one cluster name
are the order's if `cluster_names` counts that name for its cluster, or if an earlier reconciliation has transferred
their claim to such a name. All others belong to another tenant's order of the same name.

A cluster may also be registered twice without evidence. Both names then see the order, and the one that has its
children reconciles it and removes its finalizer.
"""

from __future__ import annotations

import logging
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass

from pydantic import ValidationError

from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import Clusters
from activities.orders.cluster_names import ClusterNames, ClusterUnreachable, OrderNames
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import LEASE, Kind
from workflows.api.validation.order import is_addressable
from workflows.declaration.kind import DeclaredKinds
from workflows.declaration.owners import order_labels
from workflows.reconcile import gates
from workflows.reconcile.concurrency import run_concurrently
from workflows.reconcile.naming import order_from_labels
from workflows.reconcile.order import OrderRef, holder_of
from workflows.reconcile.payloads import ObservedOrder
from workflows.reconcile.verdict import FROZEN_SECONDS

_log = logging.getLogger(__name__)

NO_CHILDREN = "no_children"
"""A label value that cannot be a cluster's name. A teardown under this name finds nothing."""


@dataclass(frozen=True)
class Location:
    """Where an order has its children.

    ref           the order, with `made_on` set to the cluster name that its children carry
    other_names   further names of its cluster, under which a teardown also looks for children
    has_children  it has a child, or a claim with its labels
    transfers     its claims that are still held under another name of its cluster
    held_by       the other cluster name under which its claim is held. The order is frozen then
    rivals        the other registered clusters that have children for an order of this name
    """

    ref: OrderRef
    other_names: tuple[str, ...] = ()
    has_children: bool = False
    transfers: tuple[Object, ...] = ()
    held_by: str = ""
    rivals: frozenset[str] = frozenset()


@dataclass(frozen=True)
class _Found:
    """What exists for the orders of one kind, namespace and name, on any target cluster.

    claim     the Lease that the order's kind names for it. A retained schema's has no labels
    leases    that Lease, and all that have the orders' labels
    children  the cluster names in the labels of the fixed children
    """

    ref: OrderRef
    claim: Object | None
    leases: tuple[Object, ...]
    children: frozenset[str] = frozenset()

    def label_of(self, lease: Object | None) -> str:
        """Returns the cluster name in a Lease's labels. It is empty for the Lease of any other order."""
        labels = (lease["metadata"].get("labels") or {}) if lease else {}
        return self._cluster_of(order_from_labels(self.ref.kind, labels))

    def holder_of(self, lease: Object | None) -> str:
        """Returns the cluster name in a Lease's holder. It is empty for the Lease of any other order."""
        return self._cluster_of(holder_of(lease) if lease else None)

    def _cluster_of(self, other: OrderRef | None) -> str:
        return other.cluster if other and (other.kind, other.key) == (self.ref.kind, self.ref.key) else ""

    @property
    def labelled(self) -> set[str]:
        """The cluster names in the labels of all children and Leases."""
        return {*self.children, *map(self.label_of, self.leases)} - {""}

    def owners(self, labelled: str, names: OrderNames) -> set[str]:
        """Returns the cluster names that have the objects with this name in their labels."""
        holders = {self.holder_of(lease) for lease in self.leases if self.label_of(lease) == labelled}
        # A claim that was transferred to a name that no cluster has any more returns to the name in its labels.
        current = (holders - {labelled}) & (names.own | names.silent | names.strangers)
        return current or {labelled}


class ChildLocator:
    """Locates the children of orders on target clusters. Only `transfer_claims` writes."""

    def __init__(self, clusters: Clusters, registry: DeclaredKinds, cluster_names: ClusterNames) -> None:
        self._clusters = clusters
        self._registry = registry
        self._cluster_names = cluster_names

    async def locate(self, ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None) -> Location:
        """Raises `ClusterUnreachable` if a silent registration of the order's cluster has children."""
        ref = ref.under(ref.cluster)
        if not _may_have_children(ref, order):
            return Location(ref)
        names = await self._cluster_names.of_order(ref, order.uid)
        found = await self._find(ref, order, plane, names)
        if not {*found.labelled, found.holder_of(found.claim)} <= {"", *names.own}:
            # Do not freeze the order or leave children behind because of a cache, if `previousNames` was just set.
            await self._cluster_names.refresh()
            names = await self._cluster_names.of_order(ref, order.uid)
        owners = {labelled: found.owners(labelled, names) for labelled in found.labelled}
        ours = {labelled for labelled in owners if owners[labelled] & names.own}
        others = {name for labelled in owners.keys() - ours for name in owners[labelled]}
        holder = found.holder_of(found.claim)
        if silent := names.silent & {*others, holder}:
            raise ClusterUnreachable(min(silent), ref)

        def is_ours(lease: Object | None) -> bool:
            labelled = found.label_of(lease)
            return labelled in ours if labelled else found.holder_of(lease) in names.own

        usable = ours | (names.own - owners.keys())
        # Prefer a name that has children to one that has only Leases, and then the name in the claim.
        preferences = (ours & found.children, ours, {ref.cluster}, {found.label_of(found.claim)})
        ranked = sorted(usable, key=lambda name: ([name not in preferred for preferred in preferences], name))
        held_by = ""
        if ref.cluster not in usable and not ours:
            # A renamed cluster has taken the children with it, and its previous name has been registered again.
            held_by = min(owners[ref.cluster])
            ranked = [NO_CHILDREN]
        elif holder and not is_ours(found.claim) and not ours & found.children:
            # An order with children is never frozen, because another cluster can take a claim that it lacks.
            held_by = holder
        return Location(
            ref=ref.under(ranked[0]),
            other_names=tuple(ranked[1:]),
            has_children=bool(ours),
            transfers=tuple(
                lease for lease in found.leases if is_ours(lease) and found.holder_of(lease) not in ("", ref.cluster)
            ),
            held_by=held_by,
            rivals=names.strangers & others,
        )

    async def has_strangers(self, ref: OrderRef, order: ObservedOrder) -> bool:
        """True if another cluster is registered for the namespace of this order on a target cluster."""
        return bool(ref.cluster and (await self._cluster_names.of_order(ref, order.uid)).strangers)

    async def other_registration(self, location: Location, *, must_respond: Collection[str] = ()) -> str:
        """Returns the rival that seems to be the order's own cluster under another name, or an empty string.

        Raises `ClusterUnreachable` only for the rivals in `must_respond`, because one cluster's outage must not stop
        the orders of the same name on all others.
        """

        async def is_same(name: str) -> bool:
            try:
                return await self._cluster_names.is_same_object(location.ref, name)
            except ClusterUnreachable:
                if name in must_respond:
                    raise
                return False

        rivals = sorted(location.rivals)
        matches = await run_concurrently(*map(is_same, rivals))
        return next((name for name, matched in zip(rivals, matches, strict=True) if matched), "")

    async def transfer_claims(self, location: Location) -> None:
        """Writes the cluster's current name into the holder of the order's claims, which the steps compare."""
        ref = location.ref
        for lease in location.transfers:
            meta = lease["metadata"]
            body = {
                "metadata": {key: meta[key] for key in ("uid", "resourceVersion")},
                "spec": {"holderIdentity": ref.workflow_id},
            }
            await self._clusters.management.patch(LEASE, meta["namespace"], meta["name"], body)
            _log.info(
                "took over claim %s from %s, which used another name of this cluster",
                meta["name"],
                lease["spec"]["holderIdentity"],
                extra={"order": ref.workflow_id},
            )

    async def _find(self, ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None, names: OrderNames) -> _Found:
        kind = self._registry[ref.kind]
        namespace = order.plane_namespace
        claim_name = ""
        # An invalid spec names no claim. The labels still find the order's own.
        with suppress(ValidationError):
            claim_name = kind.identity.claim(ref, order, plane)
        leases = await self._list(LEASE, namespace, ref)
        claim = next((lease for lease in leases if lease["metadata"]["name"] == claim_name), None)
        if claim is None and claim_name:
            claim = await self._clusters.management.get(LEASE, namespace, claim_name)
            leases += [claim] if claim else []
        found = _Found(ref, claim, tuple(leases))
        in_question = {*names.own, *names.silent, *names.strangers, *found.labelled, *map(found.holder_of, leases)}
        if in_question <= {"", ref.cluster}:
            return found

        # An order that was taken over from CobaltCore may have children without any Lease.
        children = set()
        for resource, suffix in kind.identity.fixed_children:
            for child in await self._list(resource, namespace, ref):
                labelled_ref = kind.labelled_order(child["metadata"]["labels"])
                if labelled_ref and child["metadata"]["name"] == kind.marks(labelled_ref, "").prefix + suffix:
                    children.add(labelled_ref.cluster)
        return _Found(ref, claim, tuple(leases), frozenset(children))

    async def _list(self, resource: Kind, namespace: str, ref: OrderRef) -> list[Object]:
        try:
            # Read Leases in full, because their holder is in the spec.
            listed = await self._clusters.management.list(
                resource, namespace, labels=order_labels(ref), metadata_only=resource != LEASE
            )
        except NotServed:
            return []
        return list(listed["items"])


def _may_have_children(ref: OrderRef, order: ObservedOrder) -> bool:
    """False on the management cluster, which cannot be renamed, and for names that do not fit in a label."""
    if not (ref.cluster and is_addressable(order.plane_namespace, ref.name)):
        return False
    return not (gates.check_cluster_name(ref) or gates.check_order_name(ref))


def claim_held_failure(ref: OrderRef) -> gates.GateFailure:
    """Returns the refusal for an order whose claim is held under another cluster name.

    It does not name that cluster, which may be another tenant's. Each condition supplies its own reason.
    """
    return gates.GateFailure(
        reason="",
        message="An order with the same namespace and name has claimed this order's resource under another cluster"
        " name, so this order is frozen and has no access to it. If that is a different cluster, delete this order,"
        " which does not affect the other one, and order a resource with another name. If this cluster was renamed,"
        " keep the order, and ask the platform team to add the previous name to the key previousNames of the Secret"
        f" that registers {ref.cluster}. The team must first verify the rename in its own records, because that key"
        " gives this cluster the data and credentials of all orders under that name.",
        requeue_after=FROZEN_SECONDS,
    )
