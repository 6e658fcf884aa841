"""Chooses the name under which an order is reconciled if its target cluster has, or had, several names.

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
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, Registration, UnregisteredCluster, namespaces_of
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import LEASE
from workflows.declaration.kind import DeclaredKinds
from workflows.declaration.owners import namespace_label
from workflows.reconcile.naming import order_from_labels
from workflows.reconcile.order import OrderRef, holder_of
from workflows.reconcile.payloads import ObservedOrder

_log = logging.getLogger(__name__)

_DIFFERENT_SECONDS = 600.0
"""How long to cache that two registrations are different clusters.

The result can be wrong if an order was deleted between the two reads, so it expires.
"""
_SILENT_SECONDS = 60.0
"""How long a registration is skipped after its cluster failed to respond."""
_ANSWER_SECONDS = 2.0
_LISTED_SECONDS = 30.0


class RegistrationMatch(Enum):
    """Whether another registration leads to the same order."""

    SAME = "both cluster registrations find the order with the same UID, so they are the same cluster"
    DIFFERENT = "the other registered cluster does not have this order, so it is treated as a different cluster"
    OUTSIDE = "the other cluster registration does not include the order's namespace"
    UNKNOWN = "the other registered cluster did not respond"


class ClaimOwnerUnreachable(Exception):
    """Raised if the children may belong to an order on an unreachable cluster. The message explains the fix."""


class ClusterNames:
    """Finds the names under which an order's target cluster is, or was, registered."""

    def __init__(self, clusters: Clusters, registry: DeclaredKinds) -> None:
        self._registry = registry
        self._clusters = clusters
        self._listed: list[Registration] = []
        self._listed_at = float("-inf")
        self._different_until: dict[frozenset[Registration], float] = {}
        self._silent_until: dict[Registration, float] = {}

    async def names(self, ref: OrderRef, uid: str) -> tuple[str, ...]:
        """Returns the names of all registrations that reach the order, oldest first.

        It is reconciled under the first name.
        """
        if not ref.cluster:
            return ("",)
        registrations = await self._registrations()
        own = _find_registration(registrations, ref.cluster)
        if own is None:
            return (ref.cluster,)
        matches = await asyncio.gather(*(self._match(own, other, ref, uid) for other in registrations))
        return tuple(
            other.name for other, match in zip(registrations, matches, strict=True) if match is RegistrationMatch.SAME
        )

    async def locate_children(
        self, ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None, *, transfer_claim: bool
    ) -> OrderRef:
        """Returns the order's reference, with `made_on` set to the cluster name that its children carry.

        Raises `ClaimOwnerUnreachable` if the children may belong to another order.

        transfer_claim  also write the cluster's current name into the order's claim
        """
        current = ref.under(ref.cluster)
        lease = await self._read_claim(ref, order, plane)
        if lease is None:
            return current
        holder = holder_of(lease)
        if holder is None or holder.kind != ref.kind or holder.key != ref.key:
            # The claim belongs to another order. The steps will report that as a name collision.
            return current

        if holder.cluster != ref.cluster:
            # The management cluster cannot be renamed, so a claim holder on that cluster is always a different order.
            if not holder.cluster or not await self._inherits_claim(holder, ref, order.uid):
                return current
            if transfer_claim:
                await self._transfer_claim(lease, order.plane_namespace, ref)
                _log.info(
                    "took over ownership of the order's resource from %s, which used another cluster name",
                    holder.workflow_id,
                    extra={"order": ref.workflow_id},
                )

        # The claim's labels keep the cluster name under which the claim and the children were created.
        labelled_ref = order_from_labels(ref.kind, lease["metadata"].get("labels") or {})
        return ref.under((labelled_ref or holder).cluster)

    async def _read_claim(self, ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None) -> Object | None:
        """Reads the claim of an order on a target cluster. Returns None for any other order, and without a claim."""
        if not ref.cluster:
            return None
        name = self._registry[ref.kind].identity.claim(ref, order, plane)
        return await self._clusters.management.get(LEASE, order.plane_namespace, name) if name else None

    async def _transfer_claim(self, lease: Object, namespace: str, ref: OrderRef) -> None:
        meta = {key: lease["metadata"][key] for key in ("uid", "resourceVersion")}
        body = {"metadata": meta, "spec": {"holderIdentity": ref.workflow_id}}
        await self._clusters.management.patch(LEASE, namespace, lease["metadata"]["name"], body)

    async def linked(self, plane_namespace: str, namespace: str, cluster: str) -> set[str]:
        """Returns this name of a target cluster, and its earlier and later names in a namespace's claims."""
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

    async def _inherits_claim(self, holder: OrderRef, ref: OrderRef, uid: str) -> bool:
        """True if this order may take over a claim that `holder` has under a different cluster name.

        It may if that name is no longer registered, no longer covers this namespace, or leads to the same order. Raises
        `ClaimOwnerUnreachable` if the cluster of that name does not respond.
        """
        registrations = await self._registrations()
        other = _find_registration(registrations, holder.cluster)
        own = _find_registration(registrations, ref.cluster)
        if other is None or own is None:
            return True
        match = await self._match(own, other, ref, uid)
        if match is RegistrationMatch.UNKNOWN:
            raise ClaimOwnerUnreachable(
                f"{holder.workflow_id} is recorded as the owner of this order's resource, and cluster"
                f" {holder.cluster} is unreachable, so the operator makes no changes. If {ref.cluster} is the same"
                f" cluster under another name, delete the Secret that registers {holder.cluster}."
            )
        return match is not RegistrationMatch.DIFFERENT

    async def _match(self, own: Registration, other: Registration, ref: OrderRef, uid: str) -> RegistrationMatch:
        """Reads the order through the registration `other`, to find out whether both lead to the same cluster.

        `DIFFERENT` and `UNKNOWN` are cached, so that not every reconciliation asks all other clusters.
        """
        if own.name == other.name:
            return RegistrationMatch.SAME
        now = time.monotonic()
        pair = frozenset({own, other})
        if now < self._different_until.get(pair, 0.0):
            return RegistrationMatch.DIFFERENT
        if now < self._silent_until.get(other, 0.0):
            return RegistrationMatch.UNKNOWN
        try:
            async with asyncio.timeout(_ANSWER_SECONDS):
                limits = namespaces_of(await self._clusters.registration(other.name))
                if limits and ref.namespace not in limits:
                    return RegistrationMatch.OUTSIDE
                cluster = await self._clusters.get(other.name)
                order = await cluster.get(self._registry[ref.kind].resource, ref.namespace, ref.name)
        except (ClusterError, BadKubeconfig, UnregisteredCluster, TimeoutError):
            self._silent_until[other] = now + _SILENT_SECONDS
            return RegistrationMatch.UNKNOWN
        if order is not None and order["metadata"]["uid"] == uid:
            return RegistrationMatch.SAME
        self._different_until = {
            other_pair: until for other_pair, until in self._different_until.items() if now < until
        }
        self._different_until[pair] = now + _DIFFERENT_SECONDS
        return RegistrationMatch.DIFFERENT

    async def _registrations(self) -> list[Registration]:
        if time.monotonic() - self._listed_at > _LISTED_SECONDS:
            self._listed = await self._clusters.registrations()
            self._listed_at = time.monotonic()
        return self._listed


def _find_registration(registrations: list[Registration], name: str) -> Registration | None:
    return next((registration for registration in registrations if registration.name == name), None)
