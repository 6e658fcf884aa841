"""Requests `revoke` for each order whose children give access, although the order has been gone for ten minutes.

That happens when someone removes an order's finalizer. An order that is denied the children counts as gone. So does a
deleted order that is paused, and the worker checks that its namespace is terminating (`activities.revoke.orphans`).

A restore or a rebuilt cluster also leaves children without orders for a while. So nothing is requested while the
ControlPlane is paused, or while several namespaces of one cluster have orphans. After either, the ten minutes begin
again.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from activities.api.kubernetes.kinds import LEASE, SECRET, Kind
from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import RevokeRequest
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from activities.revoke import orphans
from watcher.index.orders import OrderIndex
from watcher.queue.revoke_requests import RevokeRequestListener

GRACE_SECONDS = 600
MANY_NAMESPACES = 3
"""With orphans in this many namespaces of one cluster, the cause is probably not a tenant."""
_SCANS_PER_GRACE = 20
_READ_SECONDS = 3

_log = logging.getLogger(__name__)


class LeftChild(NamedTuple):
    """A child on the management cluster. `labelled` is its order with the cluster name in its labels."""

    kind: Kind
    namespace: str
    order: OrderRef
    labelled: OrderRef


class _Orphan(NamedTuple):
    plane_namespace: str
    order: OrderRef


class OrphanRevoker:
    """Creates the Leases of these revoke requests.

    pending   for each cluster, the number of namespaces for which it is about to
    withheld  the number for which it does not, because there are too many
    """

    def __init__(
        self,
        clusters: Mapping[str, Cluster],
        index: OrderIndex,
        revoke_requests: RevokeRequestListener,
        left_children: Callable[[], Iterable[LeftChild]],
        grace_seconds: float,
    ) -> None:
        self.pending: dict[str, int] = {}
        self.withheld: dict[str, int] = {}
        self._clusters = clusters
        self._index = index
        self._revoke_requests = revoke_requests
        self._left_children = left_children
        self._grace = timedelta(seconds=grace_seconds)
        self._since: dict[_Orphan, datetime] = {}
        self._crowded: set[str] = set()
        self._owners: dict[_Orphan, str] = {}
        """The UID of each order that its children's record names, so that the record is read only once."""

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self._grace.total_seconds() / _SCANS_PER_GRACE)
            await self._scan()

    async def _scan(self) -> None:
        left = (child for child in self._left_children() if self._gives_access(child))
        found = {_Orphan(child.namespace, child.order): child.labelled for child in left}
        found = {orphan: labelled for orphan, labelled in found.items() if self._may_revoke(orphan)}
        self._owners = {orphan: uid for orphan, uid in self._owners.items() if orphan in found}
        gone = {orphan for orphan, labelled in found.items() if await self._has_no_order(orphan, labelled)}
        paused = {orphan for orphan in found if orphan.order in self._index.statistics.paused_deletions}

        tenants = defaultdict[str, set[str]](set)
        for orphan in gone:
            tenants[orphan.order.cluster].add(self._tenant(orphan))
        crowded = {name for name, own in tenants.items() if len(own) >= MANY_NAMESPACES}
        # The last namespaces of a slow restore get the whole time again.
        relieved, self._crowded, now = self._crowded - crowded, crowded, datetime.now(UTC)
        kept = {orphan: since for orphan, since in self._since.items() if orphan.order.cluster not in relieved}
        self._since = {orphan: kept.get(orphan, now) for orphan in gone | paused}
        due = [orphan for orphan, since in self._since.items() if now - since >= self._grace]

        withheld = {name: len(tenants[name]) for name in crowded & {orphan.order.cluster for orphan in due}}
        for name in withheld.keys() - self.withheld.keys():
            text = "%d namespaces have children without an order, so their access is not revoked automatically"
            _log.warning(text, withheld[name], extra={"cluster": name})
        self.withheld = withheld
        self.pending = {name: len(own) for name, own in tenants.items() if name not in crowded}

        for orphan in due:
            if orphan.order.cluster not in crowded:
                await self._request(orphan, now)

    async def _has_no_order(self, orphan: _Orphan, labelled: OrderRef) -> bool:
        """True if the order is gone, or is denied the children."""
        ref, uid, plane = orphan.order, self._index.uid(orphan.order), self._index.plane(orphan.order)
        if plane is None or self._owners.get(orphan) == uid or ref.cluster not in self._clusters:
            return plane is None
        kind, cluster = self._index.registry[ref.kind], self._clusters[ref.cluster]
        try:
            record = await orphans.read_record(self._clusters[""], kind, labelled, orphan.plane_namespace)
            if record is None:
                return False
            if record.order_uid == uid:
                self._owners[orphan] = uid
            async with asyncio.timeout(_READ_SECONDS):
                names_plane = plane[0] == orphan.plane_namespace
                return await orphans.is_denied(cluster, record, ref.namespace, uid, names_plane=names_plane)
        except ClusterError, TimeoutError:
            # Keep the last result, so that a passing failure neither starts nor resets the ten minutes.
            return orphan in self._since

    def _gives_access(self, child: LeftChild) -> bool:
        """True if `revoke` finds the order by this child. Secrets are left out, because a tenant can forge them."""
        cutoffs = (cutoff for cutoff in self._index.registry[child.order.kind].cutoffs if cutoff.for_orphans)
        return child.kind != SECRET and any(child.kind in (each.child, *each.trace_kinds) for each in cutoffs)

    def _may_revoke(self, orphan: _Orphan) -> bool:
        # A child does not name its ControlPlane, so the pause of any in its namespace counts.
        planes = [views.plane for key, views in self._index.planes.items() if key[0] == orphan.plane_namespace]
        is_served = bool(planes) and not any(plane.paused for plane in planes)
        return is_served and not self._revoke_requests.has_revoke_request(*orphan)

    def _tenant(self, orphan: _Orphan) -> str:
        """Returns the namespace, or the prefix that assigns it, under which one tenant can create any number."""
        planes = (views for key, views in self._index.planes.items() if key[0] == orphan.plane_namespace)
        entries = filter(None, (views.assignment(orphan.order) for views in planes))
        return next((entry.namespace for entry in entries), orphan.order.namespace)

    async def _request(self, orphan: _Orphan, now: datetime) -> None:
        revoke_request = RevokeRequest.of_order(*orphan, since=self._since[orphan], requested=now)
        try:
            await self._clusters[""].create(LEASE, revoke_request.lease())
        except ClusterError as error:
            text = "cannot request the revocation of the order's access, retrying: %s"
            _log.warning(text, error, extra={"order": orphan.order.workflow_id})
            return
        # The worker deletes the Lease if the order may still exist, so the next request waits for as long again.
        del self._since[orphan]
