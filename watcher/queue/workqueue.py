"""The work queue: at most one waiting signal per order, kept until Temporal accepts it.

An order's first event is signalled at once. Events that follow shortly are folded into one signal, which loses nothing
because signals carry no data. An event that arrives while a signal is in flight causes another signal.

Events of children are folded for longer, because a step that has just written a child watches it itself. For the same
reason they are held while the order has no status for its current generation. A signal is dropped if the order is Ready
when it is due and all its events are irrelevant to a Ready order.

Tenants take turns among the signals that are due, so one tenant's batch does not delay the others. Among a tenant's
own orders, deletions and due rotations go first.
"""

from __future__ import annotations

import asyncio
import heapq
import itertools
import logging
import random
import time
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, field

from watcher import metrics
from watcher.index.orders import Index
from watcher.queue.backlog import Backlog, Turns
from watcher.queue.signals import NotAccepted, Signaller
from workflows.reconcile.order import OrderRef
from workflows.reconcile.times import doubled

_log = logging.getLogger(__name__)

_HELD_SECONDS = 0.25
"""How often a held signal is checked for whether its order has a status."""

_BUSY_TASKS = 10
"""With more tasks in Temporal's queue, a cold start signals one converged order a second. Changes would wait there."""


@dataclass(frozen=True)
class Rates:
    """The work queue's limits. Times are in seconds.

    fold        minimum interval between two signals to an order
    fold_child  the same for events of children; each signal costs a run four history events and a workflow task
    hold        how long events of children wait at most for their order's status
    per_second  signals per second in total, with a burst of one second's worth
    cold        signals per second to converged orders at a cold start
    """

    fold: float = 0.2
    fold_child: float = 5.0
    hold: float = 20.0
    per_second: float = 50.0
    concurrency: int = 10
    cold: float = 10.0
    first_pause: float = 0.5
    longest_pause: float = 30.0


@dataclass
class _Wanted:
    """A pending signal.

    of_child               all its events came from children
    irrelevant_when_ready  a Ready order can ignore all its events that have no `origin` key
    unhealthy              the `origin` keys whose latest event matters to a Ready order
    refused_at             when Temporal last rejected it
    alone                  Temporal rejects this order but accepts others
    """

    since: float
    due: float
    fold: float
    of_child: bool = True
    irrelevant_when_ready: bool = True
    unhealthy: set[Hashable] = field(default_factory=set)
    attempts: int = 0
    refused_at: float = 0.0
    alone: bool = False

    def add(self, *, of_child: bool, irrelevant_when_ready: bool, origin: Hashable | None) -> None:
        self.of_child = self.of_child and of_child
        if origin is None:
            self.irrelevant_when_ready = self.irrelevant_when_ready and irrelevant_when_ready
        elif irrelevant_when_ready:
            self.unhealthy.discard(origin)
        else:
            self.unhealthy.add(origin)

    def merge(self, other: _Wanted) -> None:
        """Folds the other signal's events into this signal."""
        self.fold = min(self.fold, other.fold)
        self.of_child = self.of_child and other.of_child
        self.irrelevant_when_ready = self.irrelevant_when_ready and other.irrelevant_when_ready
        self.unhealthy |= other.unhealthy


class WorkQueue:
    """The pending signals. `enqueue` and `cold` may be called at any time, and `run` sends the signals."""

    def __init__(self, signaller: Signaller, index: Index, rates: Rates | None = None) -> None:
        self._signaller = signaller
        self._index = index
        self._rates = rates or Rates()
        self._wanted: dict[OrderRef, _Wanted] = {}
        self._in_flight: dict[OrderRef, _Wanted] = {}
        self._signalled_at: dict[OrderRef, float] = {}
        self._queue: list[tuple[float, int, OrderRef]] = []
        self._count = itertools.count()
        self._due = Turns()
        self._backlog = Backlog(index)
        self._wake = asyncio.Event()
        self._refused = ""
        self._taken_at = 0.0

    @property
    def pending(self) -> int:
        return len(self._wanted) + len(self._in_flight)

    @property
    def backlog(self) -> int:
        return len(self._backlog)

    @property
    def unsent(self) -> set[OrderRef]:
        """The orders with a pending signal."""
        return {*self._wanted, *self._in_flight}

    def in_backlog(self, ref: OrderRef) -> bool:
        return ref in self._backlog

    @property
    def oldest(self) -> float:
        """Age in seconds of the oldest pending signal, ignoring orders that Temporal rejects individually.

        A signal that only waits for the rate limit counts from the last one that Temporal accepted.
        """
        waiting = itertools.chain(self._wanted.values(), self._in_flight.values())
        since = min(
            (each.since if each.attempts else max(each.since, self._taken_at) for each in waiting if not each.alone),
            default=None,
        )
        return 0.0 if since is None else time.monotonic() - since

    def enqueue(
        self,
        orders: Iterable[OrderRef],
        *,
        of_child: bool = False,
        irrelevant_when_ready: bool = False,
        origin: Hashable | None = None,
    ) -> None:
        """Schedules a signal for each order.

        of_child               the event came from a child
        irrelevant_when_ready  a Ready order can ignore the event
        origin                 a key for the object; a later event with the same key supersedes this event
        """
        now = time.monotonic()
        fold = self._rates.fold_child if of_child else self._rates.fold
        for ref in map(self._index.names.served, orders):
            if not irrelevant_when_ready and origin is None:  # any other signal may be dropped later
                self._backlog.discard(ref)
            due = max(now, self._signalled_at.get(ref, 0.0) + fold)
            wanted = self._wanted.get(ref)
            if wanted is None:
                wanted = _Wanted(now, due, fold)
                wanted.add(of_child=of_child, irrelevant_when_ready=irrelevant_when_ready, origin=origin)
                self._want(ref, wanted)
                continue
            metrics.SIGNALS.add(1, {"outcome": "folded"})
            wanted.add(of_child=of_child, irrelevant_when_ready=irrelevant_when_ready, origin=origin)
            if fold < wanted.fold:
                wanted.fold = fold
                if not wanted.attempts and due < wanted.due:
                    wanted.due = due
                    self._want(ref, wanted)

    def cold(self, unconverged: Sequence[OrderRef], converged: Sequence[OrderRef]) -> None:
        """Adds orders to the backlog. Unconverged ones go first, the others at `Rates.cold`."""
        self._backlog.add(unconverged, converged)

    def prefer(self, orders: Sequence[OrderRef]) -> None:
        """Moves these orders ahead of their tenant's other converged ones in the backlog."""
        self._backlog.prefer(orders)

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._feed())
            bucket, slots = _Bucket(self._rates.per_second), asyncio.Semaphore(self._rates.concurrency)
            while True:
                ref = await self._next()
                await bucket.take()
                await slots.acquire()
                self._in_flight[ref] = self._wanted.pop(ref)
                self._due.discard(ref)
                group.create_task(self._send(ref)).add_done_callback(lambda _: slots.release())

    async def _next(self) -> OrderRef:
        """Waits until a signal is due. It stays in `_wanted`, so that further events fold into it."""
        while True:
            self._wake.clear()
            self._collect_due()
            while ref := self._due.pop():
                wanted = self._wanted[ref]
                if self._waits(ref, wanted):
                    wanted.due = time.monotonic() + _HELD_SECONDS
                    heapq.heappush(self._queue, (wanted.due, next(self._count), ref))
                elif wanted.irrelevant_when_ready and not wanted.unhealthy and self._index.is_ready(ref):
                    del self._wanted[ref]
                    metrics.SIGNALS.add(1, {"outcome": "forgotten"})
                else:
                    return ref
            pause = max(0.0, self._queue[0][0] - time.monotonic()) if self._queue else None
            try:
                async with asyncio.timeout(pause):
                    await self._wake.wait()
            except TimeoutError:
                continue

    def _collect_due(self) -> None:
        while self._queue and self._queue[0][0] <= time.monotonic():
            due, _, ref = heapq.heappop(self._queue)
            wanted = self._wanted.get(ref)
            if wanted is not None and wanted.due == due and ref not in self._in_flight:  # otherwise it is stale
                self._due.add(ref, self._index.tenant(ref), first=self._index.statistics.is_pressing(ref))

    def _waits(self, ref: OrderRef, wanted: _Wanted) -> bool:
        held = time.monotonic() - wanted.since < self._rates.hold
        return wanted.of_child and held and self._index.is_unreported(ref)

    async def _send(self, ref: OrderRef) -> None:
        wanted = self._in_flight[ref]
        signalled_at = time.monotonic()
        try:
            outcome = await self._signaller.send_signal(ref, self._index.plane(ref))
        except NotAccepted as error:
            self._keep(ref, wanted, error)
        else:
            metrics.SIGNAL_LATENCY.record(time.monotonic() - wanted.since)
            self._taken(outcome)
        finally:
            del self._in_flight[ref]
            self._signalled_at[ref] = signalled_at
            self._forget_later(ref, signalled_at)
            if again := self._wanted.get(ref):
                again.due = max(again.due, signalled_at + again.fold)
                self._want(ref, again)

    def _want(self, ref: OrderRef, wanted: _Wanted) -> None:
        self._wanted[ref] = wanted
        if ref not in self._in_flight:
            heapq.heappush(self._queue, (wanted.due, next(self._count), ref))
            self._wake.set()

    def _keep(self, ref: OrderRef, wanted: _Wanted, error: NotAccepted) -> None:
        limit, now = doubled(self._rates.first_pause, wanted.attempts, self._rates.longest_pause), time.monotonic()
        if meanwhile := self._wanted.get(ref):
            wanted.merge(meanwhile)
        # If other signals were accepted since the last rejection, the cause is this order, regardless of the error.
        wanted.alone = wanted.alone or not error.affects_all or 0 < wanted.refused_at < self._taken_at
        wanted.due, wanted.attempts, wanted.refused_at = now + limit * random.uniform(0.5, 1), wanted.attempts + 1, now
        self._wanted[ref] = wanted
        metrics.SIGNALS.add(1, {"outcome": "refused"})
        known = wanted.attempts > 1 if wanted.alone else str(error) == self._refused
        text, more = "the signal for %s was not accepted and is retried: %s", {"order": ref.workflow_id}
        _log.log(logging.DEBUG if known else logging.WARNING, text, ref.workflow_id, error, extra=more)
        if not wanted.alone:
            self._refused = str(error)

    def _taken(self, outcome: str) -> None:
        metrics.SIGNALS.add(1, {"outcome": outcome})
        self._taken_at = time.monotonic()
        if not self._refused:
            return
        self._refused = ""
        _log.info("Temporal accepts signals again; %d were kept", len(self._wanted))
        for ref, wanted in self._wanted.items():
            if wanted.attempts and not wanted.alone:
                wanted.due = min(wanted.due, time.monotonic())
                self._want(ref, wanted)

    def _forget_later(self, ref: OrderRef, signalled_at: float) -> None:
        """Forgets the time of a signal once its folding interval has ended."""

        def forget() -> None:
            if self._signalled_at.get(ref) == signalled_at:
                del self._signalled_at[ref]

        longest = max(self._rates.fold, self._rates.fold_child)
        asyncio.get_running_loop().call_later(max(0.0, signalled_at + longest - time.monotonic()) + 0.05, forget)

    async def _feed(self) -> None:
        """Moves orders from the backlog to the queue while the queue is short."""
        busy, asked_at = False, time.monotonic()
        while True:
            self._collect_due()
            if not self.backlog:
                self._backlog.filled.clear()
                await self._backlog.filled.wait()
            elif len(self._due) >= self._rates.concurrency:
                await asyncio.sleep(0.05)
            elif ref := self._backlog.urgent.pop():
                self.enqueue([ref])
            else:
                if time.monotonic() - asked_at >= 1:
                    busy, asked_at = await self._signaller.queued_tasks() > _BUSY_TASKS, time.monotonic()
                await asyncio.sleep(max(1 / self._rates.cold, 1 if busy else 0))
                if ref := self._backlog.converged.pop():
                    self.enqueue([ref])


class _Bucket:
    """A token bucket that holds a second's worth."""

    def __init__(self, per_second: float) -> None:
        self._per_second = per_second
        self._held = per_second
        self._at = time.monotonic()

    async def take(self) -> None:
        now = time.monotonic()
        self._held = min(self._per_second, self._held + (now - self._at) * self._per_second) - 1
        self._at = now
        if self._held < 0:
            await asyncio.sleep(-self._held / self._per_second)
