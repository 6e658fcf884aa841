"""Probes the dependencies that cannot be watched, and signals the orders that wait for them.

A plane's dependency is probed only while an order's status names it. When it becomes available, all those orders are
signalled. If they keep waiting, as after a refused login, one of them is signalled every minute, and all of them once
one has recovered. These trials cost Temporal actions, so they become rarer with the age of the problem. A probe that
cannot be made counts as available, so that it never blocks a retry.

A tenant can write the status of an order on a target cluster. So unassigned orders do not count, and an order's
recovery signals only the orders on its own cluster.
"""

import asyncio
import logging
import time
from collections.abc import Callable, Iterable, Mapping
from itertools import compress
from typing import NamedTuple

from activities.api.kubernetes.kinds import SECRET, SECRET_STORE, STORE_KINDS
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.orders.gates import AwaitedDependency, Server
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import CLIENT, OpenBaoAddress
from activities.api.steps import poll_intervals
from activities.clients.errors import OpenBaoError
from activities.clients.kube.cluster import Cluster
from watcher import changes
from watcher.index.orders import OrderIndex
from watcher.index.planes import Plane

PROBE_SECONDS = 30.0
_REQUEST_SECONDS = 5.0

_log = logging.getLogger(__name__)


class _StillWaitingOrders(NamedTuple):
    """The orders that still wait for a dependency, such as OpenBao, although its probe succeeds.

    age       seconds since all of the orders were signalled together
    trials    how often a single order has been signalled since then, to find out whether it can continue
    trial_at  the value of `age` at the latest trial
    """

    orders: frozenset[OrderRef]
    age: float = 0
    trials: int = 0
    trial_at: float = 0


class DependencyProbes:
    """Probes the awaited dependencies every `PROBE_SECONDS`. `clusters` has the connected clusters by name."""

    def __init__(
        self, index: OrderIndex, clusters: Mapping[str, Cluster], enqueue: Callable[[Iterable[OrderRef]], None]
    ) -> None:
        self._index = index
        self._clusters = clusters
        self._enqueue = enqueue
        awaited = {dependency for kind in index.registry if kind.plane for dependency in kind.plane.awaits}
        self._probed: list[AwaitedDependency | Server] = [
            dependency
            for dependency in awaited
            if dependency is AwaitedDependency.OPENBAO or isinstance(dependency, Server)
        ]
        self._available: dict[tuple[AwaitedDependency | Server, Plane, str], _StillWaitingOrders] = {}

    async def run(self) -> None:
        while True:
            await asyncio.sleep(PROBE_SECONDS)
            await self.round()

    async def round(self) -> None:
        """Probes each awaited dependency once."""
        waiting: dict[tuple[AwaitedDependency | Server, Plane], dict[str, set[OrderRef]]] = {}
        for dependency in self._probed:
            for ref in filter(self._index.is_assigned, self._index.orders_waiting_for(dependency)):
                if plane := self._index.plane(ref):
                    waiting.setdefault((dependency, plane), {}).setdefault(ref.cluster, set()).add(ref)
        answers = await asyncio.gather(*(self._probe(*key) for key in waiting))
        before = self._available
        self._available = {}
        for (dependency, plane), by_cluster in compress(waiting.items(), answers):
            for cluster, orders in by_cluster.items():
                key = dependency, plane, cluster
                self._available[key] = self._signal(frozenset(orders), before.get(key))

    async def _probe(self, dependency: AwaitedDependency | Server, plane: Plane) -> bool:
        try:
            return await self._is_available(dependency, self._index.planes[plane].plane)
        except Exception as error:
            # Treat the dependency as available, so that the order retries and its own step reports the cause.
            _log.debug(
                "cannot check the availability of %s of ControlPlane %s: %s",
                dependency,
                "/".join(plane),
                type(error).__name__,
            )
            return True

    def _signal(self, orders: frozenset[OrderRef], before: _StillWaitingOrders | None) -> _StillWaitingOrders:
        """Signals all, one or none of the orders that wait for an available dependency, and returns their new state."""
        # The dependency has just come back, or one of the orders has recovered: all the others may now succeed too.
        if before is None or not before.orders <= orders:
            self._enqueue(orders)
            return _StillWaitingOrders(orders)
        # The orders keep waiting although the dependency is available, so signal them one at a time to try again.
        available = before._replace(orders=orders, age=before.age + PROBE_SECONDS)
        if available.age - available.trial_at >= poll_intervals.error_interval(available.trial_at):
            available = available._replace(trials=available.trials + 1, trial_at=available.age)
            self._enqueue([sorted(orders, key=lambda ref: ref.workflow_id)[available.trials % len(orders)]])
        return available

    async def _is_available(self, dependency: AwaitedDependency | Server, plane: ControlPlane) -> bool:
        if not isinstance(dependency, Server):
            return await self._is_openbao_available(plane)
        cluster, namespace, name = dependency.location(plane)
        server = await self._clusters[cluster].get(dependency.resource, namespace, name)
        return server is not None and changes.is_ready_and_live(server)

    async def _is_openbao_available(self, plane: ControlPlane) -> bool:
        management = self._clusters[""]
        kind = STORE_KINDS[plane.store_ref["kind"]]
        store = await management.get(kind, plane.namespace if kind is SECRET_STORE else None, plane.store_ref["name"])
        client = await management.get(SECRET, plane.namespace, CLIENT)
        if store is None or client is None:
            return True
        pair = decode_secret_data(client)
        return await asyncio.to_thread(_is_openbao_healthy, store["spec"]["provider"]["vault"]["server"], pair)


def _is_openbao_healthy(server: str, tls_data: Mapping[str, bytes]) -> bool:
    """True if OpenBao answers its health check, or if its certificate is not trusted.

    An untrusted certificate counts as available, because only an order's step can repair the trust.
    """
    # Import this module only when it is needed, because it loads hvac, which is slow to import.
    from activities.clients.openbao.connection import OpenBaoConnection, build_tls_context

    until = time.monotonic() + _REQUEST_SECONDS
    connection = OpenBaoConnection(
        OpenBaoAddress(server=server), build_tls_context(tls_data), "no login", _REQUEST_SECONDS, lambda: until
    )
    try:
        connection.request("GET", "sys/health")
    except OpenBaoError as error:
        # Any HTTP status below 500 means that OpenBao is up. A standby node, for example, returns 429.
        return error.untrusted or 0 < error.status < 500
    finally:
        connection.close()
    return True
