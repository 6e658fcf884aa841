"""Resyncs each Ready order once per period, so that drift which causes no event is reported or repaired.

An order's moment in the period follows from its workflow id and the clock. That spreads the resyncs, and a new watcher
needs no record of them. An order whose moment passes while no watcher runs waits for the next period.

A resync makes K-ORC log in as the ControlPlane's admin, and repeated attempts with a wrong password lock that user
out. So the orders of one ControlPlane ask Keystone one at a time, and none is resynced while the admin is rejected. An
order that reports the rejection is resynced once there is a sign that the credential works again.

A tenant can write the status of an order on a target cluster. So an unassigned order never takes a turn, and a
rejection that is reported there stops the other orders' resyncs only if a child has reported one too.
"""

import asyncio
import logging
import time
import zlib
from contextlib import suppress
from typing import NamedTuple

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT
from activities.api.kubernetes.meta import find_condition
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ADMIN_CREDENTIAL_READY
from activities.keystone import korc
from watcher import changes
from watcher.index.orders import OrderIndex
from watcher.index.planes import Plane
from watcher.queue.signals import Signaller, SignalNotAccepted

_SCAN_SECONDS = 5
_RETRY_SECONDS = 10
_INSPECTION_SECONDS = 15
"""The longest wait for one order's inspection. An order that has asked Keystone within the last minute makes none."""
_REPORT_SECONDS = 1
"""The time in which an order writes the result of its inspection to its status."""
_PROBED_SECONDS = 400
"""A served ControlPlane that is still Ready after this time has logged in successfully in the meantime."""

_log = logging.getLogger(__name__)


class _Rejection(NamedTuple):
    """When an order was first seen to report a rejected admin, and the digest of the ControlPlane's Secrets then."""

    since: float
    secrets: int


class PeriodicResyncs:
    """Sends the signal `resync` to each Ready order once in `period` seconds. A period of zero turns that off."""

    def __init__(self, signaller: Signaller, index: OrderIndex, period: int) -> None:
        self._signaller = signaller
        self._index = index
        self._period = period
        self._due: dict[Plane, dict[OrderRef, None]] = {}
        self._rejections: dict[OrderRef, _Rejection] = {}

    async def run(self) -> None:
        scanned_at = int(time.time())
        async with asyncio.TaskGroup() as group:
            while self._period:
                await asyncio.sleep(_SCAN_SECONDS)
                now = int(time.time())
                for ref in self._orders_between(scanned_at, now):
                    plane = self._index.plane(ref)
                    assert plane is not None, "the order is in the index"
                    if plane not in self._due:
                        group.create_task(self._resync_in_turn(plane))
                    self._due.setdefault(plane, {})[ref] = None
                scanned_at = now
                await self._retry_rejected()

    def _orders_between(self, start: int, end: int) -> list[OrderRef]:
        """Returns the assigned orders whose moment is after `start` and not after `end`."""
        due = [ref for ref in self._index if (end - zlib.crc32(ref.workflow_id.encode())) % self._period < end - start]
        return [ref for ref in due if self._index.is_assigned(ref)]

    async def _resync_in_turn(self, plane: Plane) -> None:
        """Resyncs the due orders of one ControlPlane, and returns when none is left."""
        due = self._due[plane]
        has_warned = False
        while due:
            ref = next(iter(due))
            try:
                if self._is_eligible(ref) and not self._is_admin_rejected(plane):
                    await self._resync(ref)
            except SignalNotAccepted as error:
                if error.affects_all:
                    if not has_warned:
                        _log.warning("the periodic resyncs of ControlPlane %s/%s are delayed: %s", *plane, error)
                        has_warned = True
                    await asyncio.sleep(_RETRY_SECONDS)
                    continue
                _log.info("skipping the periodic resync of %s: %s", ref.workflow_id, error)
            del due[ref]
        del self._due[plane]

    def _is_eligible(self, ref: OrderRef) -> bool:
        index = self._index
        kind = index.registry[ref.kind]
        if kind.inspection is None and not kind.delivers_secret:
            # ControlPlanes and CredentialRotations have nothing to resync.
            return False
        if index.reports(ref, changes.PASSWORD_REJECTED):
            # A resync would try the rejected password again, and Keystone could lock the user out.
            return False
        # Requiring Ready also excludes paused, frozen and revoked orders.
        return index.is_ready(ref) or self._has_quotas(ref)

    def _has_quotas(self, ref: OrderRef) -> bool:
        """True for a project whose quotas a resync corrects, whatever state its tenant has put the order in."""
        plane = self._index.plane(ref)
        views = self._index.planes.get(plane) if plane and ref.kind == KEYSTONE_PROJECT.kind else None
        entry = views.assignment(ref) if views and not views.plane.paused else None
        return entry is not None and bool(entry.quota_services)

    def _is_admin_rejected(self, plane: Plane) -> bool:
        views = self._index.planes.get(plane)
        condition = find_condition(views.plane.status.conditions, ADMIN_CREDENTIAL_READY) if views else None
        if condition is not None and condition.reason == korc.AUTHENTICATION_FAILED:
            return True
        rejected_at = self._index.admin_rejected_at.get(plane)
        is_confirmed = rejected_at is not None and time.monotonic() - rejected_at < self._period
        return any(
            self._index.plane(ref) == plane and self._index.is_assigned(ref) and (is_confirmed or not ref.cluster)
            for ref in self._index.orders_that_report(changes.ADMIN_REJECTED)
        )

    async def _resync(self, ref: OrderRef) -> None:
        """Signals the order. If it asks Keystone, waits until its probes have come and gone."""
        before = self._index.checksums.for_order(ref)
        await self._signaller.send_resync(ref)
        if self._index.registry[ref.kind].inspection is None:
            return
        deadline = time.monotonic() + _INSPECTION_SECONDS
        while time.monotonic() < deadline:
            await asyncio.sleep(0.2)
            now = self._index.checksums.for_order(ref)
            if now.version > before.version and now.objects <= before.objects:
                break
        await asyncio.sleep(_REPORT_SECONDS)

    async def _retry_rejected(self) -> None:
        """Resyncs the orders that report a rejected admin whose credential has changed, or has passed a probe since."""
        index = self._index
        now = time.monotonic()
        known = self._rejections
        self._rejections = {}
        for ref in list(index.orders_that_report(changes.ADMIN_REJECTED)):
            plane = index.plane(ref)
            if plane is None:
                # The order was deleted while this loop was signaling another one.
                continue
            current = _Rejection(now, index.dependency_checksum(plane, ref.kind))
            rejection = known.get(ref, current)
            served = OrderRef(kind=CONTROL_PLANE.kind, cluster="", namespace=plane[0], name=plane[1])
            was_probed = index.is_ready(served) and now - rejection.since > _PROBED_SECONDS
            if was_probed or rejection.secrets != current.secrets:
                # Ignore a rejected signal, because the next scan sends it again.
                with suppress(SignalNotAccepted):
                    await self._signaller.send_resync(ref)
                    rejection = current
            self._rejections[ref] = rejection
