"""Chooses the name under which an order is served if its target cluster has, or had, several names.

A cluster has one name per registration Secret. An order that two registrations reach has the same uid under both, and
is served under the older one. Children carry the name that the cluster had at their creation. If that registration is
gone, the order's claim still has the name. Each identity has one claim, so the claim on the identity in the order's
status belongs to the order, even if it names another cluster.
"""

from __future__ import annotations

import asyncio
import logging
import time
from enum import Enum

from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import BadKubeconfig, Clusters, Registration, Unregistered, namespaces_of
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import LEASE
from workflows.declaration.kind import Registry
from workflows.reconcile.naming import order_named
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import OrderSeen

_log = logging.getLogger(__name__)

_APART_SECONDS = 600.0
"""How long two registrations count as different clusters. It expires, as an order may be deleted between two reads."""
_SILENT_SECONDS = 60.0
"""How long a registration is skipped after its cluster failed to respond."""
_ANSWER_SECONDS = 2.0
_LISTED_SECONDS = 30.0


class Match(Enum):
    """Whether a registration reaches an order."""

    SAME = "it does"
    APART = "it is of another cluster, or that has no such order"
    OUTSIDE = "it is limited to other namespaces"
    UNKNOWN = "its cluster did not answer"


class AnotherName(Exception):
    """An order may be served under another name of its cluster. The message gives the remedy."""


class ClusterNames:
    """Resolves the names of target clusters for the steps."""

    def __init__(self, clusters: Clusters, registry: Registry) -> None:
        self._registry = registry
        self._clusters = clusters
        self._listed: tuple[float, list[Registration]] = (float("-inf"), [])
        self._apart: dict[frozenset[Registration], float] = {}
        self._silent: dict[Registration, float] = {}

    async def names(self, ref: OrderRef, uid: str) -> tuple[str, ...]:
        """The names of all registrations that reach the order, the oldest first; it is served under the first."""
        if not ref.cluster:
            return ("",)
        every = await self._registrations()
        own = next((each for each in every if each.name == ref.cluster), None)
        if own is None:
            return (ref.cluster,)
        reached = await asyncio.gather(*(self._reach(own, each, ref, uid) for each in every))
        return tuple(each.name for each, reach in zip(every, reached, strict=True) if reach is Match.SAME)

    async def with_children(self, ref: OrderRef, order: OrderSeen, plane: ControlPlane | None) -> OrderRef:
        """The order's reference with the cluster name that its children carry.

        Transfers the claim to the order's current name, unless the order is paused. Raises `AnotherName` if the
        children may belong to another order.
        """
        name = self._registry[ref.kind].identity.claim(ref, order, plane) if ref.cluster else ""
        lease = await self._clusters.management.get(LEASE, order.plane_namespace, name) if name else None
        holder = _parsed(((lease or {}).get("spec") or {}).get("holderIdentity"))
        if lease is None or holder is None or (holder.kind, holder.key) != (ref.kind, ref.key):
            return ref.under(ref.cluster)
        if holder.cluster != ref.cluster:
            if not holder.cluster or not await self._inherits_claim(holder, ref, order.uid):
                return ref.under(ref.cluster)
            if not order.paused:
                meta = {key: lease["metadata"][key] for key in ("uid", "resourceVersion")}
                body = {"metadata": meta, "spec": {"holderIdentity": ref.workflow_id}}
                await self._clusters.management.patch(LEASE, order.plane_namespace, name, body)
                _log.info("took over its claim from %s", holder.workflow_id, extra={"order": ref.workflow_id})
        labelled = order_named(ref.kind, lease["metadata"].get("labels") or {})
        return ref.under((labelled or holder).cluster)

    async def linked(self, plane_namespace: str, namespace: str, cluster: str) -> set[str]:
        """This name of a target cluster, and its earlier and later names according to a namespace's claims."""
        names = {cluster}
        for kind in self._registry:
            if not kind.on_targets:
                continue
            labels = {f"c5c3.io/{kind.name.lower()}-namespace": namespace}
            for lease in (await self._clusters.management.list(LEASE, plane_namespace, labels=labels))["items"]:
                holder = _parsed((lease.get("spec") or {}).get("holderIdentity"))
                labelled = order_named(kind.name, lease["metadata"]["labels"])
                if holder and labelled and cluster in (holder.cluster, labelled.cluster):
                    names |= {holder.cluster, labelled.cluster}
        return names - {""}

    async def _inherits_claim(self, holder: OrderRef, ref: OrderRef, uid: str) -> bool:
        """True if the holder's claim belongs to this order: its registration is gone, or reaches this order."""
        every = await self._registrations()
        other = next((each for each in every if each.name == holder.cluster), None)
        own = next((each for each in every if each.name == ref.cluster), None)
        if other is None or own is None:
            return True
        reach = await self._reach(own, other, ref, uid)
        if reach is Match.UNKNOWN:
            raise AnotherName(
                f"{holder.workflow_id} claims what this order's status reports, and cluster {holder.cluster} does not"
                f" answer, so nothing is written: if {ref.cluster} is the same cluster under another name, delete the"
                f" Secret that registers {holder.cluster}."
            )
        return reach is not Match.APART

    async def _reach(self, own: Registration, other: Registration, ref: OrderRef, uid: str) -> Match:
        if own.name == other.name:
            return Match.SAME
        now, pair = time.monotonic(), frozenset({own, other})
        if now < self._apart.get(pair, 0.0):
            return Match.APART
        if now < self._silent.get(other, 0.0):
            return Match.UNKNOWN
        try:
            async with asyncio.timeout(_ANSWER_SECONDS):
                limits = namespaces_of(await self._clusters.registration(other.name))
                if limits and ref.namespace not in limits:
                    return Match.OUTSIDE
                found = await (await self._clusters.get(other.name)).get(
                    self._registry[ref.kind].resource, ref.namespace, ref.name
                )
        except (ClusterError, BadKubeconfig, Unregistered, TimeoutError):
            self._silent[other] = now + _SILENT_SECONDS
            return Match.UNKNOWN
        if found is not None and found["metadata"]["uid"] == uid:
            return Match.SAME
        self._apart = {each: until for each, until in self._apart.items() if now < until}
        self._apart[pair] = now + _APART_SECONDS
        return Match.APART

    async def _registrations(self) -> list[Registration]:
        read, known = self._listed
        if time.monotonic() - read > _LISTED_SECONDS:
            known = await self._clusters.registrations()
            self._listed = time.monotonic(), known
        return known


def _parsed(holder: object) -> OrderRef | None:
    try:
        return OrderRef.parse(str(holder or ""))
    except ValueError:
        return None
