"""Follows the Leases of revoke requests: signals the workflow that carries each out, and the orders that it concerns.

A revoke request's run ends when it has nothing to wait for. It is signalled, and so started, after a new request, after
a change of one of the namespace's children, and at intervals. The intervals also replace a run that Temporal has lost.

A Lease in a namespace without a ControlPlane starts no run, because a tenant may have written it.
"""

import asyncio
import logging
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress

from activities.api.orders.gates import ACCESS_REVOKED
from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import RevokeRequest, lease_name, order_lease_name
from activities.clients.kube import bodies
from activities.clients.kube.cluster import Object
from watcher.index.orders import OrderIndex
from watcher.queue.signals import Signaller, SignalNotAccepted
from watcher.queue.workqueue import WorkQueue

SETTLED_SECONDS = 900.0
UNSETTLED_SECONDS = 60.0
_FOLD_SECONDS = 1.0
_RETRY_SECONDS = 5.0

_log = logging.getLogger(__name__)

_Key = tuple[str, str]
"""Namespace and name of a Lease."""


class RevokeRequestListener:
    """Receives the events of the revoke requests' Leases. `run` signals the workflow of each when it is due."""

    def __init__(self, signaller: Signaller, index: OrderIndex, queue: WorkQueue) -> None:
        self._signaller = signaller
        self._index = index
        self._queue = queue
        self._known: dict[_Key, RevokeRequest] = {}
        self._present: set[_Key] = set()
        self._due: dict[_Key, float] = {}
        self._changed = asyncio.Event()

    def on_list_page(self, items: Sequence[Object], *, is_first_page: bool = True, is_last_page: bool = True) -> None:
        if is_first_page:
            self._present = set()
        for lease in items:
            self._record(_key(lease), self._read(lease))
            if _key(lease) in self._known:
                self._present.add(_key(lease))
        if is_last_page:
            for key in self._known.keys() - self._present:
                self._record(key, None)

    def on_event(self, type_: str, body: Object) -> None:
        self._record(_key(body), None if type_ == "DELETED" else self._read(body))

    def children_changed(self, orders: Iterable[OrderRef]) -> None:
        by_place = defaultdict[tuple[str, bool], list[OrderRef]](list)
        for ref in orders:
            by_place[_tenant_key(ref)].append(ref)
        for key, revoke_request in self._known.items():
            if revoke_request.is_closed and any(
                map(revoke_request.includes, by_place.get(_tenant_key(revoke_request), ()))
            ):
                self._signal_soon(key)

    def run_ended(self, namespace: str, name: str) -> None:
        """Starts another run for this Lease, if it still exists."""
        if (namespace, name) in self._known:
            self._signal_soon((namespace, name))

    @property
    def known(self) -> Iterable[RevokeRequest]:
        return self._known.values()

    def recorded(self, revoke_request: RevokeRequest) -> RevokeRequest | None:
        """Returns the request that is stored in the same Lease."""
        return self._known.get((revoke_request.plane_namespace, revoke_request.name))

    def is_revoked(self, ref: OrderRef) -> bool:
        """True if a revoke request has revoked the access of the order's namespace."""
        plane = self._index.plane(ref)
        return plane is not None and self._is_closed(plane[0], lease_name(plane[0], ref.namespace, ref.cluster))

    def has_revoke_request(self, plane_namespace: str, ref: OrderRef) -> bool:
        """True if the order has a request of its own, in any phase, or the access of its namespace is revoked."""
        if (plane_namespace, order_lease_name(plane_namespace, ref)) in self._known:
            return True
        return self._is_closed(plane_namespace, lease_name(plane_namespace, ref.namespace, ref.cluster))

    def _is_closed(self, namespace: str, name: str) -> bool:
        return (namespace, name) in self._known and self._known[namespace, name].is_closed

    async def run(self) -> None:
        while True:
            self._changed.clear()
            plane_namespaces = {namespace for namespace, _ in self._index.planes}
            for key in [key for key, due in self._due.items() if due <= time.monotonic()]:
                if key[0] in plane_namespaces:
                    await self._signal(key)
                elif key in self._due:
                    # The Lease's namespace has no known ControlPlane. Check again later, because one may still be
                    # listed or restored.
                    self._due[key] = time.monotonic() + _RETRY_SECONDS
            await asyncio.sleep(_FOLD_SECONDS)
            pause = min(self._due.values()) - time.monotonic() if self._due else None
            with suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    await self._changed.wait()

    def _read(self, lease: Object) -> RevokeRequest | None:
        """Returns the parts of a request that are used here. None if it is invalid, or exceeds the `Capacity`."""
        revoke_request = RevokeRequest.parse(lease)
        if revoke_request is None:
            return None
        revoke_request = revoke_request.model_copy(
            update={"intact": frozenset(), "unready": None, "projects": frozenset()}
        )
        key = _key(lease)
        has_room = self._index.capacity.has_room("", key[0], _size_of(revoke_request), _size_of(self._known.get(key)))
        return revoke_request if has_room else None

    def _record(self, key: _Key, revoke_request: RevokeRequest | None) -> None:
        before = self._known.pop(key, None)
        self._index.capacity.add("", key[0], _size_of(revoke_request) - _size_of(before))
        if revoke_request is None:
            self._due.pop(key, None)
            if before is not None:
                self._queue.enqueue(self._affected_orders(before))
            return
        self._known[key] = revoke_request
        if before is None or (before.uid, before.requested) != (revoke_request.uid, revoke_request.requested):
            self._signal_soon(key)
        # Signal the orders only after the revoke request's first report, because its first pass must read the status
        # that they had before `revoke`.
        if revoke_request.report is None:
            return
        if before is None or before.report is None or before.phase is not revoke_request.phase:
            self._queue.enqueue(self._affected_orders(revoke_request))

    def _signal_soon(self, key: _Key) -> None:
        self._due[key] = 0.0
        self._changed.set()

    async def _signal(self, key: _Key) -> None:
        revoke_request = self._known.get(key)
        if revoke_request is None:
            return
        self._due[key] = time.monotonic() + (SETTLED_SECONDS if revoke_request.is_settled else UNSETTLED_SECONDS)
        if revoke_request.is_closed and revoke_request.report is not None:
            # Signal the orders that do not report the revocation yet, because at startup the Lease
            # may have been listed before them.
            here = [ref for ref in self._affected_orders(revoke_request) if ref.cluster == revoke_request.cluster]
            self._queue.enqueue(ref for ref in here if not self._index.reports(ref, ACCESS_REVOKED))
        try:
            await self._signaller.signal_revoke(revoke_request)
        except SignalNotAccepted as error:
            _log.warning(
                "the signal for the `revoke` request in Lease %s/%s was not accepted by Temporal and"
                " will be retried: %s",
                *key,
                error,
            )
            if key in self._due:
                self._due[key] = time.monotonic() + _RETRY_SECONDS

    def _affected_orders(self, revoke_request: RevokeRequest) -> list[OrderRef]:
        planes = [plane for plane in self._index.planes if plane[0] == revoke_request.plane_namespace]
        orders = (ref for plane in planes for ref in self._index.of_plane(plane))
        return [
            ref for ref in orders if _tenant_key(ref) == _tenant_key(revoke_request) and revoke_request.includes(ref)
        ]


def _tenant_key(subject: OrderRef | RevokeRequest) -> tuple[str, bool]:
    """Returns the tenant's namespace, and whether it is on a target cluster. This matches revoke requests with orders.

    The cluster's name is left out, because a cluster can be renamed or registered under two names.
    """
    return subject.namespace, bool(subject.cluster)


def _size_of(revoke_request: RevokeRequest | None) -> int:
    # A model takes up to three times the memory of its plain values.
    return 3 * bodies.size_of(revoke_request) if revoke_request else 0


def _key(lease: Object) -> _Key:
    return lease["metadata"]["namespace"], lease["metadata"]["name"]
