"""Writes the revoke requests for the end dates of namespace assignments, and has the orders announce those dates.

It keeps no timer, so a date that passed while the operator was down takes effect at the first scan.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from typing import NamedTuple

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE
from activities.api.orders.gates import ACCESS_REVOKED
from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import RevokeRequest
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster
from activities.revoke.end_dates import next_request
from watcher.index.orders import OrderIndex
from watcher.index.planes import PlaneViews
from watcher.queue.revoke_requests import RevokeRequestListener
from watcher.queue.workqueue import WorkQueue

SCAN_SECONDS = 10.0

_log = logging.getLogger(__name__)


class Tenant(NamedTuple):
    """A namespace on a cluster, and the namespace of the ControlPlanes from which it has access."""

    plane_namespace: str
    namespace: str
    cluster: str

    @property
    def any_order(self) -> OrderRef:
        return OrderRef(kind="", cluster=self.cluster, namespace=self.namespace, name="")


class EndDates:
    """Applies the end dates of all ControlPlanes.

    with_children  returns those of the tenants that the function accepts, and that have a child
    """

    def __init__(
        self,
        management: Cluster,
        index: OrderIndex,
        queue: WorkQueue,
        revoke_requests: RevokeRequestListener,
        with_children: Callable[[Callable[[Tenant], bool]], Iterable[Tenant]],
    ) -> None:
        self._management = management
        self._index = index
        self._queue = queue
        self._revoke_requests = revoke_requests
        self._with_children = with_children
        self._announced: set[tuple[OrderRef, bool]] = set()

    async def run(self) -> None:
        while True:
            await asyncio.sleep(SCAN_SECONDS)
            await self.scan()

    def upcoming(self) -> dict[str, float]:
        """Returns each end date that is near, as a timestamp, by NAMESPACE[@CLUSTER] of its entry."""
        now = datetime.now(UTC)
        entries = (entry for views in self._index.planes.values() for entry in views.dated_entries)
        dates = sorted(
            (entry.expires_at, entry.place) for entry in entries if entry.expires_at and entry.expires_soon(now)
        )
        return {"@".join(filter(None, place)): date.timestamp() for date, place in reversed(dates)}

    async def scan(self) -> None:
        now = datetime.now(UTC)
        planes = self._index.planes
        if not any(views.dated_entries for views in planes.values()):
            return

        def is_due(tenant: Tenant) -> bool:
            beside = [views for key, views in planes.items() if key[0] == tenant.plane_namespace]
            return self._next_request(tenant, beside, now) is not None

        expired = (each for each in self._revoke_requests.known if each.expired_at)
        tenants = {Tenant(each.plane_namespace, each.namespace, each.cluster) for each in expired}
        if any(entry.has_expired(now) for views in planes.values() for entry in views.dated_entries):
            tenants.update(self._with_children(is_due))
        due = sorted(filter(is_due, tenants))
        for namespace in dict.fromkeys(tenant.plane_namespace for tenant in due):
            try:
                await self._write(namespace, [tenant for tenant in due if tenant.plane_namespace == namespace])
            except ClusterError as error:
                _log.warning("cannot apply an end date of a ControlPlane in %s, retrying: %s", namespace, error)
        announced = set(self._orders_near_their_date(now))
        self._queue.enqueue(ref for ref, _ in announced - self._announced)
        self._announced = announced

    def _next_request(self, tenant: Tenant, planes: list[PlaneViews], now: datetime) -> RevokeRequest | None:
        # A child does not name its ControlPlane, so the pause of any in its namespace counts.
        if any(views.plane.paused for views in planes):
            return None
        entries = list(filter(None, (views.assignment(tenant.any_order) for views in planes if views.dated_entries)))
        if not any(entry.expires_at for entry in entries):
            return None
        blank = RevokeRequest(**tenant._asdict(), since=now, requested=now)
        return next_request(blank, entries, self._revoke_requests.recorded(blank))

    async def _write(self, namespace: str, tenants: list[Tenant]) -> None:
        # Read the ControlPlanes again, because the index may still lack the one whose date has passed.
        listed = (await self._management.list(CONTROL_PLANE, namespace))["items"]
        planes = [PlaneViews(raw, self._index.registry) for raw in listed]
        for tenant in tenants:
            if (request := self._next_request(tenant, planes, datetime.now(UTC))) is None:
                continue
            lease = request.lease()
            try:
                if recorded := self._revoke_requests.recorded(request):
                    # The write fails if a person has just run `revoke`.
                    lease["metadata"]["resourceVersion"] = recorded.resource_version
                    await self._management.patch(LEASE, namespace, request.name, lease)
                else:
                    await self._management.create(LEASE, lease)
            except Conflict:
                continue
            text = "restoring access, because expiresAt was moved" if request.undo else "revoking access at expiresAt"
            _log.info(text, extra={"namespace": tenant.namespace, "cluster": tenant.cluster})

    def _orders_near_their_date(self, now: datetime) -> Iterator[tuple[OrderRef, bool]]:
        """Yields each order that has to announce a date, or to report that it has passed, and which of the two."""
        for plane, views in self._index.planes.items():
            near = {each.place for each in views.dated_entries if each.expires_soon(now) or each.has_expired(now)}
            by_tenant: dict[tuple[str, str], list[OrderRef]] = {}
            for ref in self._index.of_plane(plane) if near else ():
                by_tenant.setdefault((ref.namespace, ref.cluster), []).append(ref)
            for refs in by_tenant.values():
                if (entry := views.assignment(refs[0])) and entry.place in near:
                    # The revoke request signals the Ready orders, once it has recorded their status.
                    has_expired = entry.has_expired(now)
                    yield from ((ref, has_expired) for ref in refs if not (has_expired and self._reports_itself(ref)))

    def _reports_itself(self, ref: OrderRef) -> bool:
        return self._index.is_ready(ref) or self._index.reports(ref, ACCESS_REVOKED)
