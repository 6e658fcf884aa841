"""The write guard: a step may write only before its deadline, and only for the order that it was started for.

A worker can be suspended at any line and resume minutes later. It must not create a child after the teardown has made
its last check.

A slow step can extend its deadline. Temporal first has to confirm that no other attempt has replaced this one, and the
order is read again. So at any time, a step's writes end within `START_TO_CLOSE` of its attempt's last sign of life.
"""

import asyncio
import time
from collections.abc import Callable
from datetime import timedelta
from typing import ClassVar, NamedTuple

from temporalio import activity
from temporalio.client import AsyncActivityCancelledError
from temporalio.service import RPCError

from activities.api.kubernetes.kinds import CONTROL_PLANE, Kind
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import ROTATE_NOW
from activities.api.planes.controlplane import ControlPlane, is_paused, parse_plane_for_namespace
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.payloads import STEP_DEADLINE
from activities.clients.kube.cluster import ClusterReader, Object
from activities.engine.child_prefixes import ChildPrefix, PrefixOwner
from activities.engine.errors import StepExpired, StepObsolete
from activities.engine.writer import Writer

_EXTENDED_BELOW_SECONDS = 10.0
_TEARDOWN_READ_SECONDS = 2.0
"""A teardown repeats older reads before a write, because a pause or a `Retain` may have been set while it waited."""
_HEARTBEAT_TIMEOUT = timedelta(seconds=3)


class _ExpectedOrder(NamedTuple):
    """The state that the order had when the step was scheduled, and must still have for a write."""

    uid: str
    generation: int
    deleting: bool
    gone: bool
    revokes: str


class WriteGuard:
    """Stops a step that is late or obsolete. The step's `Writer` calls `check` before every write.

    The first call reads the order and its ControlPlane again. The order must have the same uid and deletion state,
    neither may be paused, and the ControlPlane must still allow the order's namespace. So after a pause, or the removal
    of a namespace assignment, writes stop within `STEP_DEADLINE` plus one request. Any read that was sent after
    `started_at` gives this guarantee, so concurrent steps share these reads.

    gone              the order must still be absent, because a re-created order would own the children
    started_at        `time.monotonic()` at the step's start; like Temporal's timeout, the deadline counts from there
    planes            the cluster that has the ControlPlane
    plane             `namespace/name` of the ControlPlane, or empty to skip reading it
    extends_until     the last `time.monotonic()` at which `check` may extend the deadline
    check_plane       returns why the step must not write under this ControlPlane, or an empty string
    restoring         the order is reconciled although it is paused, as after `revoke --undo`
    revokes           the `rotate --now` request that the step handles, if any
    prefix            the order's child prefix, if it may be unclaimed. `check` then claims it
    """

    is_cutoff: ClassVar[bool] = False

    def __init__(
        self,
        order_cluster: ClusterReader,
        kind: Kind,
        ref: OrderRef,
        uid: str,
        *,
        deleting: bool,
        gone: bool = False,
        generation: int = 0,
        started_at: float,
        planes: ClusterReader | None = None,
        plane: str = "",
        extends_until: float = 0.0,
        check_plane: Callable[[ControlPlane | None], str] | None = None,
        restoring: bool = False,
        revokes: str = "",
        prefix: ChildPrefix | None = None,
    ) -> None:
        self._order_cluster = order_cluster
        self._kind = kind
        self._ref = ref
        self._expected = _ExpectedOrder(uid, generation, deleting, gone, revokes)
        self._verified = False
        self._read_after = started_at
        self._planes = planes
        self._plane = plane
        self._extends_until = extends_until
        self._check_plane = check_plane
        self._restoring = restoring
        self._started_at = started_at
        self._prefix = prefix
        self._prefix_owner = PrefixOwner()

    @property
    def seconds_left(self) -> float:
        """Seconds until the deadline."""
        return self._started_at + STEP_DEADLINE.total_seconds() - time.monotonic()

    async def check(self) -> None:
        """Raises `StepObsolete` if the step is obsolete, and `StepExpired` after the deadline."""
        await self.check_order()
        if self._prefix is None:
            return
        if self._prefix_owner.is_free:
            # Claim the prefix only now, so that an order that merely waits has nothing to clean up.
            self._prefix_owner = await self._prefix.claim(Writer(self._prefix.management, self.check_order))
            self._check_deadline()
        if not self._prefix_owner.is_own:
            raise self._prefix_lost()

    async def check_prefix_not_lost(self) -> None:
        """Raises `StepObsolete` if another order has taken the prefix during a step that has not claimed it."""
        if not self._prefix_owner.is_own:
            await self._read_prefix_owner()
        if self._prefix_owner.rival:
            raise self._prefix_lost()

    def _prefix_lost(self) -> StepObsolete:
        """Returns the error that starts a new reconciliation, whose gate reports the collision."""
        return StepObsolete(f"another order has the child prefix of {self._ref.key}")

    async def check_order(self) -> None:
        """Like `check`, but does not claim the prefix. A step can also call it to send the reads ahead of time."""
        now = time.monotonic()
        if self.seconds_left < _EXTENDED_BELOW_SECONDS and await self._may_extend():
            self._started_at = self._read_after = now
            self._verified = False
        elif self._expected.deleting and now - self._read_after > _TEARDOWN_READ_SECONDS:
            self._read_after = now
            self._verified = False
        if not self._verified:
            await run_concurrently(self._verify(), self._read_prefix_owner())
            self._verified = True
        self._check_deadline()

    async def _may_extend(self) -> bool:
        """True if the step may extend its deadline, and Temporal has accepted a heartbeat of this attempt."""
        if time.monotonic() >= self._extends_until:
            return False
        # The SDK needs this heartbeat for its own timer, but sends it later and does not report the result.
        activity.heartbeat()
        attempt = activity.client().get_async_activity_handle(task_token=activity.info().task_token)
        try:
            await attempt.heartbeat(rpc_timeout=_HEARTBEAT_TIMEOUT)
        except RPCError, AsyncActivityCancelledError:
            return False
        return True

    def _check_deadline(self) -> None:
        if self.seconds_left <= 0:
            raise StepExpired(f"the reconciliation step for {self._ref.key} exceeded its deadline")

    async def _read_prefix_owner(self) -> None:
        if self._prefix is not None:
            self._prefix_owner = await self._prefix.read_owner_again()

    async def _verify(self) -> None:
        order, plane = await asyncio.gather(
            self._order_cluster.reads.after(self._read_after, self._kind, self._ref.namespace, self._ref.name),
            self._read_plane(),
        )
        self._check_order_unchanged(order["metadata"] if order else {})
        if (_is_object_paused(order) and not self._restoring) or _is_object_paused(plane):
            raise StepObsolete(f"{self._ref.key} is paused")
        if self._check_plane is not None:
            parsed = parse_plane_for_namespace(plane, self._ref.namespace, self._ref.cluster) if plane else None
            if cause := self._check_plane(parsed):
                raise StepObsolete(f"{self._ref.key} can no longer be reconciled: {cause}")

    def _check_order_unchanged(self, meta: Object) -> None:
        if self._expected.gone:
            if meta:
                raise StepObsolete(f"{self._ref.key} has been recreated")
            return
        if meta.get("uid") != self._expected.uid:
            raise StepObsolete(f"{self._ref.key} no longer exists")
        deleting = bool(meta.get("deletionTimestamp"))
        if deleting != self._expected.deleting:
            raise StepObsolete(f"{self._ref.key} is {'not ' if self._expected.deleting else ''}being deleted")
        # This also applies to a deleted order, whose `deletionPolicy` can change while its teardown is waiting.
        if 0 < self._expected.generation < meta.get("generation", 0):
            raise StepObsolete(f"the spec of {self._ref.key} has changed")
        # Reject an outdated `rotate --now` request, which would revoke the newest credential. This happens when a
        # restored Temporal repeats steps that finished long ago.
        request = (meta.get("annotations") or {}).get(ROTATE_NOW, "")
        if self._expected.revokes and request not in ("", self._expected.revokes):
            raise StepObsolete(f"{self._ref.key} has a newer rotation request")

    async def _read_plane(self) -> Object | None:
        namespace, _, name = self._plane.partition("/")
        if self._planes is None or not name:
            return None
        return await self._planes.reads.after(self._read_after, CONTROL_PLANE, namespace, name)


def _is_object_paused(live: Object | None) -> bool:
    return live is not None and is_paused(live["metadata"].get("annotations"))
