"""Decides which names belong to one target cluster.

A cluster has one name per registration Secret. Its administrator controls every object on it, including each UID, and
writes its kubeconfig. So two names are one cluster only on evidence that neither cluster can forge:

- The platform team lists one name under `previousNames` in the registration of the other.
- Both registrations have the same server, `tls-server-name` and CA, and that server accepts both credentials. Address
  and CA alone are public.

An order that several of these registrations reach is reconciled under the oldest.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, Registration, Target, UnregisteredCluster
from workflows.api.kinds import LEASE
from workflows.declaration.kind import DeclaredKinds
from workflows.declaration.owners import namespace_label
from workflows.reconcile.naming import order_from_labels
from workflows.reconcile.order import OrderRef, holder_of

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
        """Returns all names of a target cluster, as a lockout of this namespace needs them.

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
