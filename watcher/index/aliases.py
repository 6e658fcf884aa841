"""Detects target clusters that are registered under several names: both list an order with the same uid.

Such an order is served under the oldest registration, which also receives the signals for the other names.
"""

from __future__ import annotations

import logging
from collections import Counter

from activities.clients.kube.clusters import Registration
from workflows.reconcile.order import OrderRef

_log = logging.getLogger(__name__)

_Order = tuple[str, str, str]
"""Kind, namespace and name, and uid."""


class ClusterAliases:
    """Chooses one cluster name for each order of a target cluster that is registered under several names.

    If `edge` and the newer `edge-2` both list an order with the same uid, the order is served as one of `edge`.
    """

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
        served = self.canonical_ref(ref)
        for other in self._named[order] - {served}:
            self._warn_about_duplicate(other.cluster, served.cluster)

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
        served = [self._uids[ref] for ref in gone if self.canonical_ref(ref) == ref]
        for ref in gone:
            self.drop(ref)
        self._registered.pop(cluster, None)
        self._reported = {pair for pair in self._reported if cluster not in pair}
        return [min(self._named[order], key=self._registration_of) for order in served if order in self._named]

    def canonical_ref(self, ref: OrderRef) -> OrderRef:
        """Returns `ref` with the oldest of the cluster names under which that order is listed."""
        order = self._uids.get(ref)
        return min(self._named[order], key=self._registration_of) if order else ref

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
                "clusters %s and %s are the same cluster: its orders are reconciled under the name %s, which was"
                " registered first. Keep the name used in the ControlPlanes' namespace assignments, check that its"
                " registration covers all namespaces, and delete the Secret that registers the other name",
                served, cluster, served,
            )  # fmt: skip
