"""Leader election by a Lease in the watcher's namespace.

A Lease expires when this replica has seen it unchanged for the duration that its holder has written. That uses only the
local monotonic clock, so clock skew has no effect. A brief overlap of two active replicas is harmless.
"""

import asyncio
import contextlib
import logging
import random
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import UTC, datetime

from activities.api.children.naming import WATCHER_LEASE
from activities.api.kubernetes.kinds import LEASE
from activities.api.orders.identity import holder_identity
from activities.api.text.times import micro_time
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster, Object
from worker.runtime.installation import Installation

NAME = WATCHER_LEASE
DURATION_SECONDS = 15.0

_RELEASE_SECONDS = 3.0

_log = logging.getLogger(__name__)


class Leader:
    """Competes for the watcher's Lease until it is cancelled, and runs `lead` whenever this replica holds it.

    installation     is written into the Lease's annotations, so that other installations can recognize ours
    silent_clusters  returns the target clusters that cannot be watched. The Lease lists them for `doctor`
    read_at          the time at which the Lease was last read
    """

    def __init__(
        self,
        cluster: Cluster,
        namespace: str,
        identity: str,
        installation: Installation | None = None,
        *,
        duration: float = DURATION_SECONDS,
        renew: float = 4.0,
    ) -> None:
        self.installation = installation or Installation()
        self.read_at = time.monotonic()
        self.leading = False
        self.silent_clusters: Callable[[], list[str]] = list
        self._cluster = cluster
        self._namespace = namespace
        self._identity = identity
        self._duration = duration
        self._renew = renew
        self._holder = ""
        self._holders_duration = duration
        self._error: ClusterError | None = None
        self._last_written: Object | None = None
        self._is_failing = False
        self._version = ""
        self._changed_at = 0.0

    async def run(self, lead: Callable[[], Awaitable[None]]) -> None:
        while True:
            if not await self._acquire_or_renew():
                await asyncio.sleep(self._renew * random.uniform(0.5, 1))
                continue
            _log.info("this replica, %s, is the active one", self._identity)
            self.leading = True
            work = asyncio.ensure_future(lead())
            try:
                await self._keep_renewing(work)
            finally:
                self.leading = False
                work.cancel()
                await asyncio.wait([work])
            if not work.cancelled():
                work.result()
            _log.warning("this replica, %s, is no longer the active one", self._identity)

    async def release(self) -> None:
        """Gives the Lease back, so that another replica need not wait for it to expire."""
        with contextlib.suppress(ClusterError, TimeoutError):
            async with asyncio.timeout(_RELEASE_SECONDS):
                while True:
                    # A renewal that was canceled can still reach the API server, and then causes a conflict.
                    with contextlib.suppress(Conflict):
                        return await self._release()

    async def _release(self) -> None:
        lease = await self._cluster.get(LEASE, self._namespace, NAME)
        if lease and holder_identity(lease) == self._identity:
            await self._cluster.update(LEASE, self._with_holder(lease, holder=""))

    async def _keep_renewing(self, work: asyncio.Future[None]) -> None:
        """Renews the Lease until it is lost, cannot be renewed in time, or `work` ends by itself."""
        renewed = time.monotonic()
        # The leader gives up after two thirds of the duration, so that it stops before another replica takes over.
        while time.monotonic() - renewed < self._duration * 2 / 3:
            done, _ = await asyncio.wait([work], timeout=self._renew * random.uniform(0.5, 1))
            if done:
                return
            before = time.monotonic()
            is_renewed = await self._acquire_or_renew()
            # A 429 counts as renewed, because stepping down under load would cause a cold start, which adds load.
            is_throttled = self._error is not None and self._error.status == 429
            if is_renewed or is_throttled:
                renewed = before
            elif self._holder != self._identity:
                return

    async def _acquire_or_renew(self) -> bool:
        """Acquires or renews the Lease. False if another replica holds it or a request fails."""
        self._error = None
        try:
            async with asyncio.timeout(self._renew):
                lease = await self._try_renew() or await self._try_acquire()
                if lease is None:
                    return False
                self._observe(lease)
                self._last_written = lease if self._holder == self._identity else None
        except Conflict:
            return False
        except (ClusterError, TimeoutError) as error:
            level = logging.DEBUG if self._is_failing else logging.WARNING
            self._is_failing = True
            self._error = error if isinstance(error, ClusterError) else None
            what = f"the Lease {self._namespace}/{NAME} cannot be read or written"
            _log.log(level, "%s, retrying every few seconds: %s", what, str(error) or "no response")
            return False
        return self._holder == self._identity

    async def _try_renew(self) -> Object | None:
        """Renews the Lease without reading it, from the copy that this replica wrote last. Returns the new Lease.

        Returns None if there is no such copy, or if the Lease has been changed or deleted since.
        """
        lease = self._last_written
        self._last_written = None
        if lease is None:
            return None
        try:
            return await self._cluster.update(LEASE, self._with_holder(lease, self._identity))
        except ClusterError as error:
            if error.status not in (404, 409):
                raise
            return None

    async def _try_acquire(self) -> Object | None:
        """Reads the Lease, takes or creates it if that is allowed, and returns it, whoever holds it then.

        Returns None if the Lease does not exist and `_may_create` forbids creating it.
        """
        lease = await self._cluster.get(LEASE, self._namespace, NAME)
        if lease is None:
            if not self._may_create():
                return None
            meta = {"name": NAME, "namespace": self._namespace}
            return await self._cluster.create(LEASE, self._with_holder({"metadata": meta}, self._identity))
        self._observe(lease)
        if self._may_take(lease):
            return await self._cluster.update(LEASE, self._with_holder(lease, self._identity))
        return lease

    def _may_create(self) -> bool:
        return True

    def _may_take(self, lease: Object) -> bool:
        return self._is_free()

    def _is_free(self) -> bool:
        return self._holder in ("", self._identity) or time.monotonic() - self._changed_at > self._holders_duration

    def _observe(self, lease: Object) -> None:
        self.read_at = time.monotonic()
        if self._is_failing:
            self._is_failing = False
            _log.info("the Lease %s/%s is readable again", self._namespace, NAME)
        spec = lease.get("spec") or {}
        holder = spec.get("holderIdentity") or ""
        is_new_holder = holder not in ("", self._holder)
        if is_new_holder and Installation.from_lease(lease).is_run and not self.installation.is_run:
            _log.warning("%s (a `c5c3-orders run` process) is reconciling the orders: waiting for it to stop", holder)
        self._holder = holder
        self._holders_duration = spec.get("leaseDurationSeconds") or self._duration
        version = lease["metadata"]["resourceVersion"]
        if version != self._version:
            self._version = version
            self._changed_at = self.read_at

    def _with_holder(self, lease: Object, holder: str) -> Object:
        spec = lease.get("spec") or {}
        now = micro_time(datetime.now(UTC))
        acquired = spec.get("acquireTime") or now
        transitions = int(spec.get("leaseTransitions") or 0)
        if spec.get("holderIdentity") != holder:
            acquired = now
            # Releasing the Lease does not count as a change of leader.
            if holder:
                transitions += 1
        written = {
            **lease,
            "spec": {
                **spec,
                "holderIdentity": holder,
                "leaseDurationSeconds": round(self._duration) if holder else 1,
                "renewTime": now,
                "acquireTime": acquired,
                "leaseTransitions": transitions,
            },
        }
        return replace(self.installation, silent_clusters=",".join(self.silent_clusters())).named_in(written)
