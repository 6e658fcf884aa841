"""Finds the orders that a lockout acts on. The command line uses this too, so it needs only a cluster's client."""

from __future__ import annotations

from collections.abc import Mapping

from activities.clients.errors import NotServed
from activities.clients.kube.cluster import ClusterReader, Object
from workflows.api.kinds import LEASE, Kind
from workflows.api.lockout import Lockout
from workflows.declaration import owners
from workflows.declaration.kind import OrderKind
from workflows.declaration.steps import cutoffs_for
from workflows.reconcile.order import OrderRef


async def find_orders(
    management: ClusterReader, kind: OrderKind, lockout: Lockout, *, with_traces: bool
) -> list[OrderRef]:
    """Returns the namespace's orders of this kind that have a claim, or a child that gives access.

    with_traces  also lists the kinds in each cutoff's `traces`, such as Secrets, to find an unfinished revocation
    """
    cutoffs = cutoffs_for(lockout, kind.cutoffs)
    if not cutoffs:
        return []
    child_kinds = [cutoff.child for cutoff in cutoffs]
    if with_traces:
        child_kinds += [trace for cutoff in cutoffs for trace in cutoff.trace_kinds]

    labels = owners.selector(kind, lockout)
    children: list[Object] = []
    for child_kind in dict.fromkeys(child_kinds):
        children += await _list(management, child_kind, lockout.plane_namespace, labels)
    claims = await _list(management, LEASE, lockout.plane_namespace, labels)
    return owners.owners(kind, lockout, children, claims)


async def _list(management: ClusterReader, kind: Kind, namespace: str, labels: Mapping[str, str]) -> list[Object]:
    try:
        # Read Leases in full, because their holder is in the spec. For other kinds, the labels are enough.
        listed = await management.list(kind, namespace, labels=labels, metadata_only=kind != LEASE)
    except NotServed:
        return []
    return list(listed["items"])
