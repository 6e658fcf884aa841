"""Connects event handlers to one index, and records the orders that they enqueue."""

from collections.abc import Hashable, Iterable, Sequence
from functools import cache

from activities.api.kubernetes.kinds import Kind
from activities.api.orders.identity import OrderRef
from activities.engine.steps import Registry
from tests.support.registry import REGISTRY
from watcher.events.handler import EventHandler
from watcher.events.sources import sources_of
from watcher.index.orders import OrderIndex

DELETING = "2026-11-30T00:00:00Z"
FINALIZER = "c5c3.io/keystoneproject-teardown"
_sources_of = cache(sources_of)


class House:
    """Event handlers of several kinds and clusters with one index, as in a running watcher."""

    def __init__(self, registry: Registry = REGISTRY) -> None:
        self.index = OrderIndex(registry)
        self.signalled: list[OrderRef] = []
        self.irrelevant_when_ready: list[bool] = []
        self.cold: Sequence[OrderRef] | None = None
        self._handlers: dict[tuple[str, str], EventHandler] = {}

    def handler(self, kind: Kind, cluster: str = "") -> EventHandler:
        if (kind.kind, cluster) not in self._handlers:
            source = next(source for source in _sources_of(self.index.registry) if source.kind == kind)
            self._handlers[kind.kind, cluster] = EventHandler(source, cluster, self.index, self._enqueue, self._cold)
        return self._handlers[kind.kind, cluster]

    def changed(self) -> set[OrderRef]:
        signalled, self.signalled = set(self.signalled), []
        return signalled

    def _enqueue(
        self,
        orders: Iterable[OrderRef],
        *,
        from_child: bool = False,
        irrelevant_when_ready: bool = False,
        origin: Hashable | None = None,
        may_wait: bool = False,
    ) -> None:
        self.signalled.extend(orders)
        self.irrelevant_when_ready.append(irrelevant_when_ready)

    def _cold(self, unconverged: Sequence[OrderRef]) -> None:
        self.cold = unconverged
