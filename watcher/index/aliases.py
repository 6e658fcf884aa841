"""Notices target clusters that seem to be registered under several names: both list an order with the same uid.

A tenant can copy a uid, so this proves nothing. Such an order is signaled under each name, and the worker decides which
of them reconciles it (`activities.orders.cluster_names`).
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterable

from activities.clients.kube.clusters import Registration
from workflows.reconcile.order import OrderRef

_log = logging.getLogger(__name__)

_Order = tuple[str, str, str]
"""Kind, namespace and name, and uid."""


class ClusterAliases:
    """Groups the orders that several cluster names list with the same kind, namespace, name and uid."""

    def __init__(self) -> None:
        self._registered: dict[str, Registration] = {}
        self._uids: dict[OrderRef, _Order] = {}
        self._named: dict[_Order, set[OrderRef]] = {}
        self._reported: set[tuple[str, str]] = set()

    def register(self, registration: Registration) -> None:
        self._registered[registration.name] = registration

    def put(self, ref: OrderRef, uid: str) -> None:
        order = self._uids[ref] = (ref.kind, ref.key, uid)
        self._named.setdefault(order, set()).add(ref)
        oldest = min(self._named[order], key=self._registration_of)
        for other in self._named[order] - {oldest}:
            self._warn_about_duplicate(other.cluster, oldest.cluster)

    def drop(self, ref: OrderRef) -> None:
        order = self._uids.pop(ref, None)
        if order is not None:
            self._named[order].discard(ref)
            if not self._named[order]:
                del self._named[order]

    def deregister(self, cluster: str) -> list[OrderRef]:
        """Forgets a cluster name and its orders. Returns the orders that pass to another name of the same cluster.

        If `edge` and `edge-2` are one cluster and `edge` is removed, `shop/db@edge` is returned as `shop/db@edge-2`.
        """
        gone = [ref for ref in self._uids if ref.cluster == cluster]
        orders = [self._uids[ref] for ref in gone]
        for ref in gone:
            self.drop(ref)
        self._registered.pop(cluster, None)
        self._reported = {pair for pair in self._reported if cluster not in pair}
        return [ref for order in orders for ref in self._named.get(order, ())]

    def under_all_names(self, orders: Iterable[OrderRef]) -> list[OrderRef]:
        """Returns these orders, each also under the other cluster names that list it."""
        named = (self._named[self._uids[ref]] if ref in self._uids else (ref,) for ref in orders)
        return list(dict.fromkeys(ref for refs in named for ref in refs))

    def count_duplicates(self) -> Counter[tuple[str, str]]:
        """Counts the orders that are listed under two names of one cluster. The key is (newer name, oldest name)."""
        counts = Counter[tuple[str, str]]()
        for named in self._named.values():
            if len(named) > 1:
                served = min(named, key=self._registration_of)
                counts.update((ref.cluster, served.cluster) for ref in named - {served})
        return counts

    def _registration_of(self, ref: OrderRef) -> Registration:
        return self._registered.get(ref.cluster, Registration("", ref.cluster))

    def _warn_about_duplicate(self, cluster: str, served: str) -> None:
        if (cluster, served) not in self._reported:
            self._reported.add((cluster, served))
            _log.warning(
                "clusters %s and %s list an order with the same UID, so they seem to be the same cluster. Run"
                " `c5c3-orders doctor` for the next step",
                served,
                cluster,
            )
