"""Restarts the runs that are missing, stopped, stuck or on another task queue."""

import asyncio
import itertools
import logging
import random
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

from activities.api.orders.identity import OrderRef
from activities.kinds.registry import ALL_KINDS
from activities.revoke import contract
from watcher import metrics
from watcher.index.orders import OrderIndex
from watcher.queue.signals import VISIBILITY_LAG, Signaller, SignalNotAccepted
from watcher.queue.workqueue import WorkQueue

_log = logging.getLogger(__name__)


# -- runs on another task queue ----------------------------------------------------------------------------------------
# Moves runs to our task queue after that setting has changed.
#
# A run keeps the queue on which it began, and a signal-with-start only signals it. So the run is terminated, and its
# order is signalled, which starts a run on our queue. Only the runs of our own orders are touched.

STRANDED_SECONDS = 300.0
_PER_SECOND = 10
"""As many as a start signals by default, because each new run reconciles its order."""


class StrandedRuns:
    """Restarts, on our task queue, the runs that are open on another one."""

    def __init__(self, signaller: Signaller, index: OrderIndex, queue: WorkQueue) -> None:
        self._signaller = signaller
        self._index = index
        self._queue = queue

    async def run(self) -> None:
        # The second search comes early, because the previous watcher's last runs may not be listed at first.
        seconds = VISIBILITY_LAG.total_seconds()
        level = logging.WARNING
        while True:
            try:
                await self._search_and_move(seconds)
            except SignalNotAccepted as error:
                _log.log(level, "cannot check for workflows on other task queues, retrying: %s", error)
                level = logging.DEBUG
                await asyncio.sleep(10)
            else:
                seconds = STRANDED_SECONDS
                level = logging.WARNING

    async def _search_and_move(self, seconds: float) -> None:
        """Lists the runs on other task queues once, and restarts those of our orders on our queue. Takes `seconds`.

        A run whose order is not in the index yet is restarted if the order appears within that time. An error for one
        run is raised only after the others were tried.
        """
        next_search = time.monotonic() + seconds
        stranded = set(await self._signaller.stranded_runs())
        if stranded:
            _log.warning(
                "%d workflows are on another task queue: restarting those that belong to this installation's orders",
                len(stranded),
            )
        failure = None
        while stranded and time.monotonic() < next_search:
            # Orders that are not Ready go first, because somebody is waiting for them.
            ours = sorted((ref for ref in stranded if ref in self._index), key=self._index.is_ready)
            for ref in ours[:_PER_SECOND]:
                stranded.remove(ref)
                try:
                    await self._move(ref)
                except SignalNotAccepted as error:
                    failure = SignalNotAccepted(f"{ref.workflow_id}: {error}", affects_all=error.affects_all)
            if failure is not None and len(ours) <= _PER_SECOND:
                raise failure
            await asyncio.sleep(1)
        await asyncio.sleep(max(0, next_search - time.monotonic()))

    async def _move(self, ref: OrderRef) -> None:
        if await self._signaller.end_stranded_run(ref):
            self._queue.enqueue([ref])


# -- missing runs and orders -------------------------------------------------------------------------------------------
# Finds the runs and the orders that no event would signal: runs without an order, and orders without a run.

MISSED_SECONDS = 300.0
"""Interval of the search for orders without a run. An order is signalled when two searches in a row find it."""
CONFIRMED_SECONDS = 5.0
"""The time between those two searches."""

_LISTED_EVERY = 12
"""Every twelfth search lists all runs, because a run without an order hides a missing run in a count."""

STOPPED_SECONDS = 10.0
"""Interval of the query for cancelled and terminated runs, which also shows whether Temporal has its data."""


class RunRecovery:
    """Searches Temporal for runs without an order, orders without a run, stopped runs, and runs on another queue."""

    def __init__(self, signaller: Signaller, index: OrderIndex, queue: WorkQueue) -> None:
        self._signaller = signaller
        self._index = index
        self._queue = queue
        self._first_lists: asyncio.Queue[tuple[str, str, str | None]] = asyncio.Queue()
        self._suspected = asyncio.Event()

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._enqueue_orphans())
            group.create_task(self._enqueue_without_run())
            group.create_task(self._enqueue_stopped())
            group.create_task(StrandedRuns(self._signaller, self._index, self._queue).run())

    def listed(self, kind: str, cluster: str, namespace: str | None) -> None:
        """Records that a kind's orders were listed for the first time, so that runs without an order can be found."""
        self._first_lists.put_nowait((kind, cluster, namespace))

    def search_soon(self) -> None:
        """Requests a search for orders without a run."""
        self._suspected.set()

    async def _enqueue_orphans(self) -> None:
        """Signals the open runs whose order is missing from the first list of its kind, so that they end.

        Such an order was deleted while no watcher was running.
        """
        pause = 0.5
        while True:
            # Handle all queued lists with one Temporal query per kind, because a cluster can have
            # hundreds of namespaces.
            lists = {await self._first_lists.get()}
            lists.update(self._first_lists.get_nowait() for _ in range(self._first_lists.qsize()))
            try:
                for kind in {kind for kind, _, _ in lists}:
                    async for ref in self._signaller.open_runs(kind):
                        listed = any((kind, ref.cluster, where) in lists for where in (None, ref.namespace))
                        if listed and ref not in self._index:
                            self._queue.enqueue([ref])
                pause = 0.5
            except SignalNotAccepted as error:
                _log.warning("cannot list running workflows, retrying: %s", error)
                for first_list in lists:
                    self._first_lists.put_nowait(first_list)
                await asyncio.sleep(pause * random.uniform(0.5, 1))
                pause = min(30.0, pause * 2)

    async def _enqueue_stopped(self) -> None:
        """Starts a new run for each order whose run a person has cancelled or terminated."""
        was_failing = False
        while True:
            await asyncio.sleep(STOPPED_SECONDS)
            try:
                stopped = [ref for ref in await self._signaller.stopped_runs() if ref in self._index]
            except SignalNotAccepted as error:
                level = logging.DEBUG if was_failing else logging.WARNING
                _log.log(level, "cannot list canceled and terminated workflows: %s", error)
                was_failing = True
                continue
            # Search for orders without a run, because Temporal may have lost runs in an outage or
            # been replaced since the last query.
            if was_failing or await self._lacks_most_runs():
                self.search_soon()
            was_failing = False
            if stopped:
                text = "restarting %d canceled or terminated workflows, including %s. To stop an order, pause it"
                _log.info(text, len(stopped), stopped[0].workflow_id)
                self._queue.enqueue(stopped)

    async def _lacks_most_runs(self) -> bool:
        # Do not count the orders that are still waiting for their signal, because they may not have a run yet.
        started = len(self._index) - self._queue.backlog - self._queue.pending
        count = await self._signaller.count_open_runs() if started > 0 else None
        return count is not None and count < started / 2

    async def _enqueue_without_run(self) -> None:
        """Signals orders whose run was deleted or lost, because no event may ever restart it.

        Every order in the index should have an open run. A run ends by itself only if its order is gone, is terminating
        without our finalizer, or is on an unregistered cluster, and the index has no such orders.
        """
        for search in itertools.count(1):
            with suppress(TimeoutError):
                async with asyncio.timeout(MISSED_SECONDS):
                    await self._suspected.wait()
            self._suspected.clear()
            kinds = self._index.registry.resources
            missing = await self._find_orders_without_run(kinds, may_count=search % _LISTED_EVERY != 0)
            if not missing:
                continue
            # Search a second time to confirm, because Temporal may not yet list a run that has just
            # started or continued as new.
            await asyncio.sleep(CONFIRMED_SECONDS)
            missing &= await self._find_orders_without_run({ref.kind for ref in missing}, may_count=False)
            if runless := sorted((ref for ref in missing if ref in self._index), key=lambda ref: ref.workflow_id):
                _log.warning(
                    "starting workflows for %d orders that have none, including %s",
                    len(runless),
                    runless[0].workflow_id,
                )
                self._queue.add_to_backlog([ref for ref in runless if not self._index.is_ready(ref)], runless)

    async def _find_orders_without_run(self, kinds: Iterable[str], *, may_count: bool) -> set[OrderRef]:
        missing: set[OrderRef] = set()
        for kind in kinds:
            orders = {ref for ref in self._index.of_kind(kind) if not self._queue.in_backlog(ref)} - self._queue.unsent
            served = len(self._index.of_kind(kind))
            if not orders:
                continue
            if may_count and await self._signaller.count_open_runs(kind) == served:
                # The number of runs matches the number of orders, so skip the list, which costs 200
                # times as much as the count.
                continue
            try:
                missing |= orders - {ref async for ref in self._signaller.open_runs(kind)}
            except SignalNotAccepted as error:
                _log.warning("cannot list running %s workflows: %s", kind, error)
        return missing


# -- stuck runs --------------------------------------------------------------------------------------------------------
# Restarts the runs whose workflow task keeps failing, as after a rollback to a release that cannot replay them.
#
# A worker fails such a run only at the task's first attempt, and Temporal refuses even that for a run that has answered
# an update. The task is then retried for ever, and the run ignores every signal. Temporal marks the run after five
# attempts, which take about a minute. It is terminated and signalled again, which loses nothing, because all state is
# in the clusters. A task that only times out gets more attempts first, because its worker may just be slow.

STUCK_SECONDS = 15.0
_FIRST_PAUSE = 60.0
"""The least time until an order's next restart. It doubles with each restart, because a defect would also hit that."""
_LONGEST_PAUSE = 1800.0
_FORGOTTEN_AFTER = 2 * _LONGEST_PAUSE


@dataclass(frozen=True)
class _Restart:
    at: float
    pause: float


class StuckRuns:
    """Terminates stuck runs, and calls `signal` for each. That of a revoke request has the kind `Lockout`."""

    def __init__(self, signaller: Signaller, index: OrderIndex, signal: Callable[[OrderRef], None]) -> None:
        self._signaller = signaller
        self._index = index
        self._signal = signal
        self._restarts: dict[OrderRef, _Restart] = {}

    async def run(self) -> None:
        # Prometheus sees no increase in a series that begins at 1, so the alert would miss a kind's first restart.
        for kind in (*ALL_KINDS.resources, contract.WORKFLOW):
            metrics.RESTARTS.add(0, {"kind": kind})
        level = logging.WARNING
        while True:
            await asyncio.sleep(STUCK_SECONDS)
            try:
                await self._search_and_restart()
            except SignalNotAccepted as error:
                _log.log(level, "cannot restart stuck workflows, retrying: %s", error)
                level = logging.DEBUG
            else:
                level = logging.WARNING

    async def _search_and_restart(self) -> None:
        """Restarts each stuck run that is due. An error for one run is raised only after the others were tried."""
        failure = None
        oldest = time.monotonic() - _FORGOTTEN_AFTER
        self._restarts = {ref: restart for ref, restart in self._restarts.items() if restart.at > oldest}
        for ref in sorted(await self._signaller.stuck_runs(), key=self._urgency):
            last = self._restarts.get(ref)
            if last is not None and time.monotonic() < last.at + last.pause:
                continue
            try:
                cause = await self._signaller.end_stuck_run(ref)
            except SignalNotAccepted as error:
                failure = SignalNotAccepted(f"{ref.workflow_id}: {error}", affects_all=error.affects_all)
                continue
            if cause:
                pause = _FIRST_PAUSE if last is None else min(_LONGEST_PAUSE, 2 * last.pause)
                self._restarts[ref] = _Restart(time.monotonic(), pause)
                _log.warning("restarting workflow %s, because %s", ref.workflow_id, cause)
                metrics.RESTARTS.add(1, {"kind": ref.kind})
                self._signal(ref)
                await asyncio.sleep(1 / _PER_SECOND)
        if failure is not None:
            raise failure

    def _urgency(self, ref: OrderRef) -> int:
        """Revoke requests come first, and Ready orders last."""
        if ref.kind == contract.WORKFLOW:
            return 0
        return 2 if self._index.is_ready(ref) else 1
