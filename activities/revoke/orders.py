"""Finds the orders that `revoke` acts on. The CLI uses this too, so it needs only a cluster's client."""

from collections.abc import Mapping
from itertools import chain
from typing import NamedTuple

from activities.api.kubernetes.kinds import LEASE, Kind
from activities.api.orders.declaration import OrderKind, cutoffs_for
from activities.api.orders.identity import OrderRef
from activities.api.revoke import owners
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.concurrency import run_concurrently
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import ClusterReader, Object


class FoundOrders(NamedTuple):
    """The orders that were found. `unlisted` has the error of each kind of children by which more might be found."""

    orders: list[OrderRef]
    unlisted: dict[Kind, ClusterError]


async def find_orders(
    management: ClusterReader, kind: OrderKind, revoke_request: RevokeRequest, *, with_traces: bool
) -> FoundOrders:
    """Returns the namespace's orders of this kind that have a claim, or a child that gives access.

    with_traces  also lists the kinds in each cutoff's `traces`, such as Secrets, to find an unfinished revocation
    """
    cutoffs = cutoffs_for(revoke_request, kind.cutoffs)
    if not cutoffs:
        return FoundOrders([], {})
    child_kinds = [cutoff.child for cutoff in cutoffs]
    if with_traces:
        child_kinds += [trace for cutoff in cutoffs for trace in cutoff.trace_kinds]

    labels = owners.selector(kind, revoke_request)
    unlisted = {}

    async def children_of(child_kind: Kind) -> list[Object]:
        try:
            return await _list(management, child_kind, revoke_request.plane_namespace, labels)
        except ClusterError as error:
            unlisted[child_kind] = error
            return []

    claims = await _list(management, LEASE, revoke_request.plane_namespace, labels)
    by_kind = await run_concurrently(*map(children_of, dict.fromkeys(child_kinds)))
    return FoundOrders(owners.owners(kind, revoke_request, chain.from_iterable(by_kind), claims), unlisted)


async def _list(management: ClusterReader, kind: Kind, namespace: str, labels: Mapping[str, str]) -> list[Object]:
    try:
        # Read Leases in full, because their holder is in the spec. For other kinds, the labels are enough.
        listed = await management.list(kind, namespace, labels=labels, metadata_only=kind != LEASE)
    except NotServed:
        return []
    return list(listed["items"])
