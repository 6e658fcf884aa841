"""Warns about workloads that need a restart, because they still use a replaced credential."""

from __future__ import annotations

from collections.abc import Sequence

from activities.clients.errors import ClusterError
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.orders import Order
from worker.cli.cluster.reads import in_batches
from worker.cli.consumers import stale
from worker.cli.doctor.check import Check, ok, skip, warn

AREA = "workloads"


async def checks(clients: CliClients, orders: Sequence[Order]) -> list[Check]:
    """Returns a warning for each workload and Secret. No result is a failure, so the exit code never changes."""
    by_namespace: dict[str, list[Order]] = {}
    targets: set[str] = set()
    for order in filter(stale.has_credential, orders):
        if order.ref.cluster:
            targets.add(order.ref.cluster)
        else:
            by_namespace.setdefault(order.namespace, []).append(order)

    unlisted: dict[str, ClusterError] = {}

    async def search(namespace: str) -> list[stale.StaleWorkload]:
        try:
            return await stale.find(clients, by_namespace[namespace])
        except ClusterError as error:
            unlisted[namespace] = error
            return []

    searched = await in_batches(map(search, by_namespace))
    results = [warn(AREA, workload.message, workload.remedy) for found in searched for workload in found]
    if unlisted:
        results.append(skip(AREA, stale.skipped_namespaces_message(sorted(unlisted), unlisted[min(unlisted)])))
    if by_namespace and not results:
        results.append(
            ok(AREA, "no running container has an outdated credential in its environment or a subPath mount")
        )
    if targets:
        results.append(skip(AREA, stale.skipped_on(sorted(targets))))
    return results
