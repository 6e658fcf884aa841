"""The watcher's Lease, as `run` holds it."""

import asyncio
import os
import socket
import sys
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime

from activities.api.text import times
from activities.clients.kube.cluster import Cluster, Object
from watcher.leader import DURATION_SECONDS, NAME, Leader
from worker.runtime.installation import Installation
from worker.runtime.startup import CannotStart, in_pod
from worker.settings import LONGEST_STEP_SECONDS

# -- pod ---------------------------------------------------------------------------------------------------------------
# Recognizes the Lease that an earlier container of this pod has left, so that a restart need not wait for it.
#
# The holder's identity contains the pod's UID. Unlike an annotation, it disappears when any release takes the Lease.
# The UID alone does not prove that the holder has exited, because `kubectl exec` can start a second process in the pod.
# So a process uses the UID only if it has bound an abstract socket with that name. All containers of a pod share these
# names, and the kernel frees one only when its process exits.

UID_VARIABLE = "OPERATOR_POD_UID"
"""The chart sets it from the downward API. It is not a setting, because earlier images reject unknown settings."""


def claim_uid() -> str:
    """Returns the pod's UID, and reserves it until this process exits. Empty if it is unknown or already reserved."""
    uid = os.environ.get(UID_VARIABLE, "")
    if not uid:
        return ""
    with socket.socket(socket.AF_UNIX) as claim:
        try:
            claim.bind(f"\0c5c3-orders/{uid}")
        except OSError:
            return ""
        claim.detach()  # the socket stays open
    return uid


def new_identity(uid: str) -> str:
    """Returns a holder identity that no other process has. `uid` is the result of `claim_uid`."""
    of_pod = f"{uid}/" if uid else ""
    return f"run@{socket.gethostname()}#{of_pod}{uuid.uuid4().hex[:8]}"


def have_same_uid(first: str, second: str) -> bool:
    """True if both identities contain the same pod UID. At most one of their processes is then still running."""
    return bool(_uid_in(first)) and _uid_in(first) == _uid_in(second)


def _uid_in(identity: str) -> str:
    return identity.partition("#")[2].rpartition("/")[0]


# -- lease -------------------------------------------------------------------------------------------------------------
# The watcher's Lease, as `run` holds it: for its worker too.
#
# Two active watchers are harmless, but two workers on different Temporals would fight over each order. So `run` waits
# only for another `run`, whose worker ends with its Lease. The workers of an external Temporal take no Lease, and may
# be running although their watcher's Lease has expired.
#
# In a pod, the Lease lasts longer, because giving it up means a restart that loses all workflow histories. A restarted
# container does not wait for it. A process on a workstation would, so its Lease stays short.

_DURATION_IN_POD_SECONDS = 90.0
"""The holder gives up after two thirds, which covers 45 s without the API server and the requests that then hang."""
_WAKE_SECONDS = 0.25


class SoleLeader(Leader):
    """Holds the watcher's Lease for `c5c3-orders run`, and gives up before another process can take it.

    take_over  also take the Lease of an installation with an external Temporal, once it is no longer renewed
    """

    def __init__(
        self, cluster: Cluster, namespace: str, identity: str, installation: Installation, *, take_over: bool
    ) -> None:
        duration = _DURATION_IN_POD_SECONDS if in_pod() else DURATION_SECONDS
        super().__init__(cluster, namespace, identity, installation, duration=duration)
        self.has_waited = False
        self._take_over = take_over
        self._renewed_at = 0.0
        self._previous: Object | None = None

    @property
    def _lease_description(self) -> str:
        return f"the Lease {self._namespace}/{NAME}"

    async def acquire(self, on_wait: Callable[[str], None]) -> None:
        """Waits until it holds the Lease, and calls `on_wait` with the reason of each wait. Raises CannotStart."""
        while True:
            self._renewed_at = time.monotonic()
            if await self._acquire_or_renew():
                break
            if self._error and not self._error.transient:
                raise CannotStart(
                    f"{self._lease_description} cannot be acquired ({self._error}): `c5c3-orders run` needs get, create"
                    " and update on leases"
                    " in that namespace, which must exist"
                )
            self.has_waited = True
            on_wait(self._why_waiting())
            await asyncio.sleep(1)
        self.leading = True

    async def keep(self) -> str:
        """Renews the Lease until it is lost, and returns the cause. Unlike in a watcher, a 429 is a failed renewal."""
        allowed = self._duration * 2 / 3
        with suppress(TimeoutError):
            async with asyncio.timeout(self._renewed_at + allowed - time.monotonic()) as limit:
                while self._holder == self._identity:
                    asleep = await _pause(self._renew / 2)
                    started_at = asyncio.get_running_loop().time()
                    if await self._acquire_or_renew():
                        limit.reschedule(started_at + allowed)
                    elif asleep:
                        limit.reschedule((limit.when() or started_at) - asleep)
                return f"{self._lease_description} was taken by {self._holder or 'another installation'}"
        return f"{self._lease_description} could not be renewed for {allowed:g} s"

    def seconds_until_alone(self) -> float:
        """Returns how many seconds to wait for the last steps of the installation whose Lease was taken over.

        Its workers may outlast its watcher. The result is 0 if the Lease was new or came from another `run`.
        """
        if self._previous is None or Installation.from_lease(self._previous).is_run:
            return 0
        renewed = times.parse_rfc3339((self._previous.get("spec") or {}).get("renewTime") or "")
        age = (datetime.now(UTC) - renewed).total_seconds() if renewed else 0
        return max(0, LONGEST_STEP_SECONDS - max(0, age))

    def _why_waiting(self) -> str:
        if self._previous is None or self._is_failing:
            return f"waiting for {self._lease_description}"
        if Installation.from_lease(self._previous).is_run:
            return (
                f"waiting for {self._lease_description}, which is held by another `c5c3-orders run`: {self._holder}."
                f" If that process has crashed, the Lease expires within {self._holders_duration:g} s"
            )
        return (
            f"waiting for {self._lease_description}, which {self._holder} holds:"
            " stop that installation's watchers and workers"
        )

    def _may_create(self) -> bool:
        # If the Lease was deleted, its holder keeps reconciling and recreates it, so wait until its term has expired.
        return self._is_free()

    def _observe(self, lease: Object) -> None:
        super()._observe(lease)
        if self._holder != self._identity and not self.leading:
            self._previous = lease

    def _may_take(self, lease: Object) -> bool:
        if self._holder == self._identity:
            return True
        if self.leading:
            # Do not take the Lease back, because another process has reconciled the orders in the meantime.
            return False
        if not Installation.from_lease(lease).is_run and not self._take_over:
            raise CannotStart(beside_external_message(lease))
        return self._is_free() or have_same_uid(self._holder, self._identity)


async def _pause(seconds: float) -> float:
    """Waits, but only until the machine wakes from sleep. Returns how many seconds it has slept."""
    before = seconds_asleep()
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        await asyncio.sleep(min(left, _WAKE_SECONDS))
        if (asleep := seconds_asleep() - before) > 1:
            return asleep
    return 0


def seconds_asleep() -> float:
    """Returns how long the machine has slept since its boot. The event loop's clock stands still during that time."""
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW) - time.clock_gettime(time.CLOCK_UPTIME_RAW)
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.clock_gettime(time.CLOCK_MONOTONIC)


def beside_external_message(lease: Object) -> str:
    """Returns why `run` does not start beside this Lease's installation, which has an external Temporal."""
    address = Installation.from_lease(lease).temporal_address
    temporal = f"the Temporal server at {address}" if address else "an external Temporal"
    return (
        f"the Lease {lease['metadata']['namespace']}/{NAME} belongs to an installation with {temporal}, whose workers"
        " may still be reconciling the orders. To replace that installation, stop its workers and"
        " watchers, and start with"
        " --take-over (in the chart: standalone.takeOver=true)"
    )
