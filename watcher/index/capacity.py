"""Limits the memory in which the watcher remembers one tenant's objects.

A tenant can create any number of orders and Secrets, and its own cluster can invent them. Each namespace therefore has
a limit, and so has each target cluster. The watcher ignores an object that does not fit, until the next event or list
that has it. The namespaces of ControlPlanes have no limit, because they hold the children of all orders.
"""

import logging
from collections import Counter
from collections.abc import Collection

from activities.clients.kube.bodies import MIB
from watcher.index.planes import Plane

NAMESPACE_BYTES = 96 * MIB
CLUSTER_BYTES = 128 * MIB

_GROWTH = 1.1
"""A remembered object may exceed the limits by this factor, so that a longer status does not evict it."""

_Scope = tuple[str, str | None]
"""A cluster, and one of its namespaces or None for all."""

_log = logging.getLogger(__name__)


class Capacity:
    """Counts the estimated bytes of the remembered objects. `planes` are the indexed ControlPlanes."""

    def __init__(self, planes: Collection[Plane]) -> None:
        self._planes = planes
        self._used = Counter[_Scope]()
        self._reported: set[_Scope] = set()

    def has_room(self, cluster: str, namespace: str, size: int, previous_size: int = 0) -> bool:
        """True if an object of this size fits, in place of its previous version. Warns once about a full scope."""
        limits: dict[_Scope, int] = {(cluster, namespace): NAMESPACE_BYTES}
        if cluster:
            limits[cluster, None] = CLUSTER_BYTES
        for scope, limit in limits.items():
            if self._used[scope] + size - previous_size <= limit * (_GROWTH if previous_size else 1):
                continue
            if not cluster and any(namespace == plane_namespace for plane_namespace, _ in self._planes):
                continue
            self._warn(scope)
            return False
        return True

    def add(self, cluster: str, namespace: str, size: int) -> None:
        """Counts a remembered object. A negative size removes it."""
        for scope in ((cluster, namespace), (cluster, None)):
            self._used[scope] += size
            if not self._used[scope]:
                del self._used[scope]
                self._reported.discard(scope)

    def _warn(self, scope: _Scope) -> None:
        if scope in self._reported or scope not in self._used:
            return
        self._reported.add(scope)
        cluster, namespace = scope
        where = f"cluster {cluster}" if cluster else "the management cluster"
        _log.warning(
            "%s has more orders and Secrets than the watcher keeps, so further ones there are ignored. Delete the"
            " objects that are not needed, and restart the watcher",
            where if namespace is None else f"namespace {namespace} on {where}",
        )
