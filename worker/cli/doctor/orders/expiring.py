"""Warns about delivered credentials that are about to expire. `workflows.delivery.expiry` has the rule."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli.cluster.orders import Order
from worker.cli.cluster.rotations import describe_expiry, expiry_of_order
from worker.cli.doctor.check import Check, warn
from worker.cli.output.names import join_truncated
from workflows.api.kinds import LEASE
from workflows.api.lockout import LABELS, Lockout
from workflows.declaration.kind import DeclaredKinds

AREA = "orders"


async def checks(management: Cluster, orders: Sequence[Order], registry: DeclaredKinds) -> list[Check]:
    """Returns one warning for credentials that expire soon and one for expired ones, each with the earliest first."""
    now = datetime.now(UTC)
    endangered: list[tuple[datetime, Order]] = []
    for order in orders:
        expiry = expiry_of_order(order, registry[order.kind])
        if expiry is not None and expiry.needs_warning(now):
            endangered.append((expiry.at, order))
    if not endangered:
        return []

    lockouts = await _read_lockouts(management)
    expiries = sorted((at, order.ref.workflow_id) for at, order in endangered if not _is_revoked(order, lockouts))
    warnings = []
    if expiring := [(at, name) for at, name in expiries if at > now]:
        warnings.append(_warning("credentials expire soon and have not been replaced", expiring))
    if expired := [(at, name) for at, name in expiries if at <= now]:
        warnings.append(_warning("credentials have expired", expired))
    return warnings


def _warning(summary: str, expiries: Sequence[tuple[datetime, str]]) -> Check:
    earliest, first = expiries[0]
    text = (
        f"delivered {summary}: {join_truncated([name for _, name in expiries])}. The first one"
        f" {describe_expiry(earliest)}"
    )
    return warn(AREA, text, f"c5c3-orders explain {first}")


async def _read_lockouts(management: Cluster) -> list[Lockout]:
    # Ignore errors here, because the lockout check reports them.
    with suppress(ClusterError):
        leases = (await management.list(LEASE, labels=LABELS))["items"]
        return list(filter(None, map(Lockout.from_lease, leases)))
    return []


def _is_revoked(order: Order, lockouts: Sequence[Lockout]) -> bool:
    plane_namespace = order.control_plane.partition("/")[0]
    return any(lockout.revokes(plane_namespace, order.namespace, order.ref.cluster) for lockout in lockouts)
