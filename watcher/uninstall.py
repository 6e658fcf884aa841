"""`python -m watcher.uninstall`: a read-only check that fails while orders exist. `helm uninstall` runs it first.

Without the operator, an order would keep its finalizer and its children for ever. An unreadable cluster therefore
counts as having orders.
"""

import asyncio
import sys
from collections.abc import Sequence

from activities.api.kubernetes.kinds import SECRET
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import (
    REGISTRATION_LABEL,
    BadKubeconfig,
    connect_management,
    connect_target,
    kubeconfig_of,
    namespaces_of,
)
from activities.kinds.registry import ORDER_KINDS
from watcher.settings import WatcherSettings
from worker.runtime import start

_NAMED = 5
"""The maximum number of orders named per kind."""


async def orders_left(settings: WatcherSettings) -> list[str]:
    """Returns one sentence for each obstacle to an uninstall. Errors of the management cluster are raised."""
    home = await connect_management(settings.kubeconfig)
    try:
        obstacles = await _obstacles_on(home, [None])
        registered = await home.list(SECRET, settings.clusters_namespace, labels=REGISTRATION_LABEL)
        for secret in registered["items"]:
            name = secret["metadata"]["name"]
            try:
                target = await connect_target(name, kubeconfig_of(secret))
                try:
                    # Check that this is a Kubernetes API server, because 404s from any other server would look like a
                    # cluster without orders.
                    await target.server_version()
                    obstacles += await _obstacles_on(target, namespaces_of(secret) or [None])
                finally:
                    await target.close()
            except (ClusterError, BadKubeconfig) as error:
                obstacles.append(
                    f"cannot check cluster {name} for orders ({error}): fix its registration or the connection."
                    ' If the cluster is permanently gone, see "Retire a cluster" in docs/how-to/target-clusters.md'
                )
    finally:
        await home.close()
    return obstacles


async def _obstacles_on(cluster: Cluster, namespaces: Sequence[str | None]) -> list[str]:
    obstacles = []
    where = f"on cluster {cluster.name}" if cluster.name else "on the management cluster"
    for kind in ORDER_KINDS.definitions(on_target=bool(cluster.name)):
        if ORDER_KINDS[kind.kind].removal is None:
            # Skip kinds without a finalizer, because their objects can still be deleted after the uninstall.
            continue
        names: list[str] = []
        for namespace in namespaces:
            try:
                listed = await cluster.list(kind, namespace, metadata_only=True)
            except NotServed:
                continue
            names += [f"{order['metadata']['namespace']}/{order['metadata']['name']}" for order in listed["items"]]
        if names:
            more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
            obstacles.append(f"{kind.kind} {', '.join(names[:_NAMED])}{more} {where} must be deleted first")
    return obstacles


def main(argv: Sequence[str] | None = None) -> int:
    """Prints the orders that prevent an uninstall. Returns 1 if there are any or a cluster cannot be read, else 0."""
    purpose = "Read-only check before an uninstall. Exits with 1 if any cluster has orders."
    settings = start.configure(WatcherSettings, argv, "python -m watcher.uninstall", purpose)
    try:
        obstacles = asyncio.run(orders_left(settings))
    except (BadKubeconfig, ClusterError) as error:
        obstacles = [str(error)]
    if obstacles:
        print("Uninstall blocked: orders cannot be deleted without c5c3-orders.", *obstacles, sep="\n", file=sys.stderr)
    return 1 if obstacles else 0


if __name__ == "__main__":
    sys.exit(main())
