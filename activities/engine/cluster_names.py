"""Finds an order's children on a target cluster that was renamed, or is registered twice."""

import asyncio
import logging
import time
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from pydantic import ValidationError

from activities.api.children.naming import order_from_labels
from activities.api.kubernetes.kinds import LEASE, Kind
from activities.api.orders import gates
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.identity import OrderRef, holder_of
from activities.api.orders.verdict import FROZEN_SECONDS
from activities.api.planes.controlplane import ControlPlane
from activities.api.revoke.owners import namespace_label, order_labels
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.payloads import ObservedOrder
from activities.api.validation.order import is_addressable
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, Registration, Target, UnregisteredCluster

_log = logging.getLogger(__name__)


# -- the names of a cluster --------------------------------------------------------------------------------------------
# Decides which names belong to one target cluster.
#
# A cluster has one name per registration Secret. Its administrator controls every object on it, including each UID, and
# writes its kubeconfig. So two names are one cluster only on evidence that neither cluster can forge:
#
# - The platform team lists one name under `previousNames` in the registration of the other.
# - Both registrations have the same server, `tls-server-name` and CA, and that server accepts both credentials. Address
#   and CA alone are public.
#
# An order that several of these registrations reach is reconciled under the oldest.

_ANSWER_SECONDS = 2.0
_SILENT_SECONDS = 60.0
"""How long a registration is skipped after its cluster failed to respond."""
_ACCEPTED_SECONDS = 60.0
_LISTED_SECONDS = 30.0
_NO_ANSWER = (ClusterError, BadKubeconfig, UnregisteredCluster, TimeoutError)


class ClusterUnreachable(Exception):
    """Raised if a decision needs a response from another registered cluster. The message explains the fix."""

    def __init__(self, name: str, ref: OrderRef) -> None:
        super().__init__(
            f"This order's resources may have been created under the cluster name {name}, and that cluster is"
            f" unreachable, so the operator makes no changes. If {ref.cluster} is the same cluster, the platform team"
            f" must list {name} under previousNames in the Secret that registers {ref.cluster}, and delete the Secret"
            f" that registers {name}. Otherwise, the operator continues when that cluster responds."
        )


@dataclass(frozen=True)
class OrderNames:
    """All cluster names, from the point of view of one order.

    reaching   the registered names of its cluster that reach the order, oldest first
    own        those, and the other names of its cluster. The order inherits what was created under any of them
    silent     registered names that `previousNames` links to its cluster, but that do not respond
    strangers  the other registered names that cover the order's namespace
    """

    reaching: tuple[str, ...]
    own: frozenset[str]
    silent: frozenset[str] = frozenset()
    strangers: frozenset[str] = frozenset()


class _Acceptance(NamedTuple):
    is_accepted: bool
    until: float


class ClusterNames:
    """Finds the names under which a target cluster is, or was, registered."""

    def __init__(self, clusters: Clusters, registry: DeclaredKinds) -> None:
        self._registry = registry
        self._clusters = clusters
        self._listed: dict[Registration, Target] = {}
        self._listed_at = float("-inf")
        self._accepted: dict[tuple[Target, str], _Acceptance] = {}
        self._silent_until: dict[Target, float] = {}

    async def names(self, ref: OrderRef, uid: str) -> tuple[str, ...]:
        """Returns the names of all registrations that reach the order, oldest first.

        It is reconciled under the first name.
        """
        return (await self.of_order(ref, uid)).reaching if ref.cluster else ("",)

    async def of_order(self, ref: OrderRef, uid: str) -> OrderNames:
        """Classifies the cluster names for an order on a target cluster."""
        targets = await self._targets_for(ref.cluster)
        group = await self._same_cluster(targets, ref.cluster, ref.namespace)
        if not group:
            return OrderNames((ref.cluster,), frozenset({ref.cluster}))
        own = next(target for target in group if target.name == ref.cluster)
        confirmed = []
        silent = set()
        for target in group:
            if target == own or not target.covers(ref.namespace):
                confirmed.append(target)
                continue
            try:
                if await self._reaches(own, target, ref, uid):
                    confirmed.append(target)
            except ClusterUnreachable:
                silent.add(target.name)

        reaching = tuple(each.name for each in confirmed if each == own or each.covers(ref.namespace))
        strangers = [target for target in targets if target not in confirmed and target.covers(ref.namespace)]
        previous = {name for target in confirmed for name in target.previous_names}
        previous -= {target.name for target in targets}
        # If two different clusters list a name, neither inherits from it.
        previous -= {name for target in strangers if target.name not in silent for name in target.previous_names}
        return OrderNames(
            reaching=reaching,
            own=frozenset(previous | {target.name for target in confirmed}),
            silent=frozenset(silent),
            strangers=frozenset(target.name for target in strangers) - silent,
        )

    async def of_namespace(self, plane_namespace: str, namespace: str, cluster: str) -> set[str]:
        """Returns all names of a target cluster, as a revoke request of this namespace needs them.

        `cluster` may be a previous name. This works while the cluster is unreachable, except for two registrations
        that only their common server links.
        """
        targets = await self._targets_for(cluster)
        names = await self._linked_by_claims(plane_namespace, namespace, cluster)
        successors = [target.name for target in targets if cluster in target.previous_names]
        for name in (cluster, *successors):
            for target in await self._same_cluster(targets, name, namespace):
                names |= {target.name, *target.previous_names}
        return names

    async def is_same_object(self, ref: OrderRef, other: str) -> bool:
        """True if the registration `other` returns this very order. Raises `ClusterUnreachable`.

        This is no evidence, so it may only make an order wait. It compares the whole object instead of the UID,
        because another cluster cannot see the order's resourceVersion and timestamps.
        """
        target = next((each for each in await self.refresh() if each.name == other), None)
        if target is None:
            return False
        cluster = await self._clusters.get(ref.cluster)
        for _ in range(3):
            ours = await cluster.get(self._registry[ref.kind].resource, ref.namespace, ref.name)
            theirs = await self._read_order(target, ref)
            if ours is None or theirs is None or ours["metadata"]["uid"] != theirs["metadata"]["uid"]:
                return False
            if ours == theirs:
                return True
            # The order may have changed between the two reads.
        return False

    async def _same_cluster(self, targets: Sequence[Target], name: str, namespace: str) -> list[Target]:
        """Returns the registration with this name, and those that evidence links to it, oldest first."""
        own = next((target for target in targets if target.name == name), None)
        if own is None:
            return []
        # Evidence is not transitive, or a tenant with two registrations could use one as a bridge to another cluster.
        return [
            other
            for other in targets
            if other == own or own.is_declared_same(other) or await self._share_server(own, other, namespace)
        ]

    async def _reaches(self, own: Target, other: Target, ref: OrderRef, uid: str) -> bool:
        """True if another registration of the cluster has the order too. Raises `ClusterUnreachable`."""
        if await self._share_server(own, other, ref.namespace):
            return True
        # A name under `previousNames` that is still registered may be a mistake, or belong to another cluster by now.
        order = await self._read_order(other, ref)
        return order is not None and order["metadata"]["uid"] == uid

    async def _share_server(self, one: Target, other: Target, namespace: str) -> bool:
        """True if both registrations name one server, and it accepts the credentials of both."""
        if not one.has_same_server(other):
            return False
        return await self._is_accepted(one, namespace) and await self._is_accepted(other, namespace)

    async def _is_accepted(self, target: Target, namespace: str) -> bool:
        """True if the registration's server accepts its credentials, and lets them read the namespace's orders."""
        known = self._accepted.get((target, namespace), _Acceptance(False, float("-inf")))
        if time.monotonic() < known.until:
            return known.is_accepted
        try:
            async with asyncio.timeout(_ANSWER_SECONDS):
                cluster = await self._clusters.get(target.name)
                # The client may have been made from an earlier version of the Secret, so compare its own server.
                is_accepted = await cluster.authenticated_server() == target.server
                if is_accepted and target.covers(namespace):
                    kind = next(kind for kind in self._registry if kind.on_targets)
                    await cluster.list(kind.resource, namespace, metadata_only=True)
        except _NO_ANSWER as error:
            is_rejected = isinstance(error, ClusterError) and error.status in (401, 403)
            # An outage keeps the last result, so that it moves no order to another name.
            is_accepted = known.is_accepted and not is_rejected
        self._accepted[target, namespace] = _Acceptance(is_accepted, time.monotonic() + _ACCEPTED_SECONDS)
        return is_accepted

    async def _read_order(self, target: Target, ref: OrderRef) -> Object | None:
        """Reads the order through another registration. Raises `ClusterUnreachable`."""
        if time.monotonic() < self._silent_until.get(target, float("-inf")):
            raise ClusterUnreachable(target.name, ref)
        try:
            async with asyncio.timeout(_ANSWER_SECONDS):
                cluster = await self._clusters.get(target.name)
                return await cluster.get(self._registry[ref.kind].resource, ref.namespace, ref.name)
        except _NO_ANSWER:
            self._silent_until[target] = time.monotonic() + _SILENT_SECONDS
            raise ClusterUnreachable(target.name, ref) from None

    async def _linked_by_claims(self, plane_namespace: str, namespace: str, cluster: str) -> set[str]:
        """Returns this name, and the names to or from which a claim of the namespace has been transferred."""
        names = {cluster}
        for kind in self._registry:
            if not kind.on_targets:
                continue
            labels = namespace_label(kind, namespace)
            for lease in (await self._clusters.management.list(LEASE, plane_namespace, labels=labels))["items"]:
                holder = holder_of(lease)
                labelled_ref = order_from_labels(kind.name, lease["metadata"]["labels"])
                if holder and labelled_ref and cluster in (holder.cluster, labelled_ref.cluster):
                    names |= {holder.cluster, labelled_ref.cluster}
        return names - {""}

    async def _targets_for(self, name: str) -> list[Target]:
        """Returns all registrations, oldest first. They come from a cache, unless this cluster may have two."""
        targets = list(self._listed.values())
        own = next((target for target in targets if target.name == name), None)
        if own is None or time.monotonic() - self._listed_at > _LISTED_SECONDS:
            return await self.refresh()
        # The watcher signals the orders only once when the older of two registrations is deleted.
        if any(own.is_declared_same(other) or own.has_same_server(other) for other in targets if other != own):
            return await self.refresh()
        return targets

    async def refresh(self) -> list[Target]:
        """Lists the registrations, and reads those that have changed."""
        listed = {}
        for registration in await self._clusters.registrations():
            try:
                listed[registration] = self._listed.get(registration) or await self._clusters.target(registration.name)
            except UnregisteredCluster:
                continue
        self._listed = listed
        self._listed_at = time.monotonic()
        targets = list(listed.values())
        self._accepted = {key: known for key, known in self._accepted.items() if key[0] in targets}
        self._silent_until = {target: until for target, until in self._silent_until.items() if target in targets}
        return targets


# -- locating children -------------------------------------------------------------------------------------------------
# Finds the cluster name under which an order on a target cluster has its children.
#
# Children and claims keep the cluster name under which they were created, in their labels. The locator lists them by
# the order's kind, namespace and name, so the result depends on neither spec, status nor UID. Those under one cluster
# name are the order's if that name counts for its cluster, or if an earlier reconciliation has
# transferred their claim to such a name. All others belong to another tenant's order of the same name.
#
# A cluster may also be registered twice without evidence. Both names then see the order, and the one that has its
# children reconciles it and removes its finalizer.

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
        if not (ref.cluster and may_have_children(ref, order)):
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


def may_have_children(ref: OrderRef, order: ObservedOrder) -> bool:
    """False if the order's names do not fit in a label, or its ControlPlane's namespace is invalid."""
    if gates.check_cluster_name(ref) or gates.check_order_name(ref):
        return False
    return is_addressable(order.plane_namespace, ref.name)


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
