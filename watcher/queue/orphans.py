"""Requests a lockout for each order whose children give access, although the order has been gone for ten minutes.

That happens when someone removes an order's finalizer. A deleted order that is paused counts too, and the worker checks
that its namespace is terminating (`activities.lockout.orphans`).

A restore or a rebuilt cluster also leaves children without orders for a while. So nothing is requested while the
ControlPlane is paused, or while several namespaces of one cluster have orphans.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Iterable
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from activities.api.kinds import LEASE, SECRET, Kind
from activities.api.lockout import Lockout
from activities.api.order import OrderRef
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from watcher.index.orders import OrderIndex
from watcher.queue.lockouts import LockoutListener

GRACE_SECONDS = 600
MANY_NAMESPACES = 3
"""With orphans in this many namespaces of one cluster, the cause is probably not a tenant."""
_SCANS_PER_GRACE = 20

_log = logging.getLogger(__name__)


class LeftChild(NamedTuple):
    """A child on the management cluster. Its order is gone, or else deleted and paused."""

    kind: Kind
    namespace: str
    order: OrderRef


class _Orphan(NamedTuple):
    plane_namespace: str
    order: OrderRef


class OrphanLockouts:
    """Creates the Leases of these lockouts. `withheld` counts, by cluster, the namespaces for which it does not."""

    def __init__(
        self,
        management: Cluster,
        index: OrderIndex,
        lockouts: LockoutListener,
        left_children: Callable[[], Iterable[LeftChild]],
        grace_seconds: float,
    ) -> None:
        self.withheld: dict[str, int] = {}
        self._management = management
        self._index = index
        self._lockouts = lockouts
        self._left_children = left_children
        self._grace = timedelta(seconds=grace_seconds)
        self._since: dict[_Orphan, datetime] = {}

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self._grace.total_seconds() / _SCANS_PER_GRACE)
            await self._scan(datetime.now(UTC))

    async def _scan(self, now: datetime) -> None:
        found = {_Orphan(child.namespace, child.order) for child in self._left_children() if self._gives_access(child)}
        self._since = {orphan: self._since.get(orphan, now) for orphan in found if self._may_lock_out(orphan)}
        due = [orphan for orphan, since in self._since.items() if now - since >= self._grace]

        tenants = defaultdict[str, set[str]](set)
        for orphan in self._since:
            if orphan.order not in self._index:
                tenants[orphan.order.cluster].add(self._tenant(orphan))
        clusters = {orphan.order.cluster for orphan in due}
        withheld = {name: len(tenants[name]) for name in clusters if len(tenants[name]) >= MANY_NAMESPACES}
        for name in withheld.keys() - self.withheld.keys():
            text = "%d namespaces have children without an order, so their access is not revoked automatically"
            _log.warning(text, withheld[name], extra={"cluster": name})
        self.withheld = withheld

        for orphan in due:
            if orphan.order.cluster not in withheld:
                await self._request(orphan, now)

    def _gives_access(self, child: LeftChild) -> bool:
        """True if a lockout finds the order by this child. Secrets are left out, because a tenant can forge them."""
        cutoffs = (cutoff for cutoff in self._index.registry[child.order.kind].cutoffs if cutoff.for_orphans)
        return child.kind != SECRET and any(child.kind in (each.child, *each.trace_kinds) for each in cutoffs)

    def _may_lock_out(self, orphan: _Orphan) -> bool:
        # A child does not name its ControlPlane, so the pause of any in its namespace counts.
        planes = [views.plane for key, views in self._index.planes.items() if key[0] == orphan.plane_namespace]
        is_served = bool(planes) and not any(plane.paused for plane in planes)
        return is_served and not self._lockouts.has_lockout(*orphan)

    def _tenant(self, orphan: _Orphan) -> str:
        """Returns the namespace, or the prefix that assigns it, under which one tenant can create any number."""
        planes = (views for key, views in self._index.planes.items() if key[0] == orphan.plane_namespace)
        entries = filter(None, (views.assignment(orphan.order) for views in planes))
        return next((entry.namespace for entry in entries), orphan.order.namespace)

    async def _request(self, orphan: _Orphan, now: datetime) -> None:
        lockout = Lockout.of_order(*orphan, since=self._since[orphan], requested=now)
        try:
            await self._management.create(LEASE, lockout.lease())
        except ClusterError as error:
            text = "cannot request the revocation of the order's access, retrying: %s"
            _log.warning(text, error, extra={"order": orphan.order.workflow_id})
            return
        # The worker deletes the Lease if the order may still exist, so the next request waits for as long again.
        del self._since[orphan]
