"""The work queue: keeps at most one pending signal per order, and retries it until Temporal accepts it."""

import asyncio
import heapq
import itertools
import logging
import random
import time
from collections import OrderedDict
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, field

from activities.api.orders.identity import TURN_SECONDS, OrderRef
from activities.api.text.times import exponential_backoff
from watcher import metrics
from watcher.index.orders import OrderIndex
from watcher.index.references import Deferral
from watcher.queue.signals import Signaller, SignalNotAccepted

_log = logging.getLogger(__name__)


# -- rates -------------------------------------------------------------------------------------------------------------
# The work queue's delays and rate limits, and the token bucket that enforces the overall rate.


@dataclass(frozen=True)
class RateLimits:
    """The work queue's limits. Times are in seconds.

    min_interval           minimum interval between two signals to an order
    child_min_interval     the same for events of children; longer, as a signal costs four history events and a workflow
                           task
    max_child_delay        the longest time that events of children are held back while their order has no current
                           status
    max_deferral           the longest time that a signal is deferred for other orders. After it, the order reports its
                           wait
    max_blocked_deferral   the same limit for `Deferral.BLOCKED`, and for `Deferral.EXPECTED` once no more orders arrive
    max_gone_deferral      the same limit for `Deferral.GONE`
    per_second             signals per second in total, with a burst of one second's worth
    cold_start_per_second  signals per second to converged orders at a cold start
    """

    min_interval: float = 0.2
    child_min_interval: float = 5.0
    max_child_delay: float = 20.0
    max_deferral: float = TURN_SECONDS
    max_blocked_deferral: float = 2.0
    max_gone_deferral: float = 1.0
    per_second: float = 50.0
    concurrency: int = 10
    cold_start_per_second: float = 10.0
    first_pause: float = 0.5
    longest_pause: float = 30.0


class TokenBucket:
    """A token bucket that allows `per_second` signals a second, and a burst of that many."""

    def __init__(self, per_second: float) -> None:
        self._per_second = per_second
        self._tokens = per_second
        self._at = time.monotonic()

    async def take(self) -> None:
        now = time.monotonic()
        self._tokens = min(self._per_second, self._tokens + (now - self._at) * self._per_second) - 1
        self._at = now
        if self._tokens < 0:
            await asyncio.sleep(-self._tokens / self._per_second)


# -- pending signals ---------------------------------------------------------------------------------------------------
# A pending signal, and the rules for when the work queue delays, drops or retries it.
#
# - Events of children are merged for longer than others, because a step that has just written a child watches it
#   itself.
#   For the same reason they are *held* while the order has no status for its current generation.
# - A signal is *deferred* while its order waits for other orders (`watcher.index.references`). Each new event checks
#   that wait again, and an urgent event, such as an edit or a revocation, cancels it.
# - A due signal is dropped if the order is Ready and none of its events matters to a Ready order.
# - A signal that Temporal rejects is retried with exponential backoff.


@dataclass
class PendingSignal:
    """The merged events of one order, and the retry state of their signal. Times are from `time.monotonic()`.

    since, due                when the first event arrived, and when to send the signal
    min_interval              the minimum interval after the order's previous signal
    from_child                all events came from children
    irrelevant_when_ready     a Ready order can ignore all events that were enqueued without `origin`
    unhealthy                 the objects, by their `origin`, whose latest event a Ready order cannot ignore
    may_wait                  all events allow deferring the signal while the order waits for other orders
    deferral, deferred_until  why the signal is deferred, and until when
    arrivals                  `ReferenceIndex.arrivals` at the last check of that deferral
    rejected_at               when Temporal last rejected the signal
    fails_alone               Temporal rejects this order but accepts others
    """

    since: float
    due: float
    min_interval: float
    from_child: bool = True
    irrelevant_when_ready: bool = True
    unhealthy: set[Hashable] = field(default_factory=set)
    may_wait: bool = True
    deferral: Deferral | None = None
    deferred_until: float = 0.0
    arrivals: int = 0
    attempts: int = 0
    rejected_at: float = 0.0
    fails_alone: bool = False

    def add(self, *, from_child: bool, irrelevant_when_ready: bool, origin: Hashable | None, may_wait: bool) -> None:
        self.may_wait = self.may_wait and may_wait
        self.from_child = self.from_child and from_child
        if origin is None:
            self.irrelevant_when_ready = self.irrelevant_when_ready and irrelevant_when_ready
        elif irrelevant_when_ready:
            self.unhealthy.discard(origin)
        else:
            self.unhealthy.add(origin)

    @property
    def matters_when_ready(self) -> bool:
        return not self.irrelevant_when_ready or bool(self.unhealthy)

    def merge(self, other: PendingSignal) -> None:
        """Folds the other signal's events into this signal."""
        self.min_interval = min(self.min_interval, other.min_interval)
        self.from_child = self.from_child and other.from_child
        self.irrelevant_when_ready = self.irrelevant_when_ready and other.irrelevant_when_ready
        self.unhealthy |= other.unhealthy

    def update_wait(self, ref: OrderRef, index: OrderIndex, rates: RateLimits) -> None:
        """Updates why and until when the signal is deferred.

        A new cause restarts the timeout, up to `RateLimits.max_deferral`.
        """
        wait = None
        if self.may_wait and not self.attempts:
            wait = index.links.wait_of(ref) if ref in index else Deferral.GONE
        # Extend the wait while more orders keep arriving, because applying a large batch that is sorted by kind takes
        # longer than `RateLimits.max_blocked_deferral`.
        arrivals = index.links.arrivals(ref)
        batch_goes_on = wait is Deferral.EXPECTED and arrivals > self.arrivals
        self.arrivals = arrivals
        if wait is self.deferral and not batch_goes_on:
            return
        seconds = {
            None: 0.0,
            Deferral.TURN: rates.max_deferral,
            Deferral.EXPECTED: rates.max_blocked_deferral,
            Deferral.BLOCKED: rates.max_blocked_deferral,
            Deferral.GONE: rates.max_gone_deferral,
        }[wait]
        self.deferral = wait
        self.deferred_until = min(time.monotonic() + seconds, self.since + rates.max_deferral)

    def is_held(self, ref: OrderRef, index: OrderIndex, rates: RateLimits) -> bool:
        """True if the signal is to wait, because it has only events of children and the order has no current status.

        The order's steps are still running then, and watch those children themselves. The limit is
        `RateLimits.max_child_delay`.
        """
        is_recent = time.monotonic() - self.since < rates.max_child_delay
        return self.from_child and is_recent and index.is_unreported(ref)

    def back_off(self, rates: RateLimits, *, affects_all: bool, last_accepted_at: float) -> None:
        """Records a rejection by Temporal, and sets the time of the next attempt.

        affects_all       the error may affect other orders too
        last_accepted_at  when Temporal last accepted a signal for any order
        """
        limit = exponential_backoff(rates.first_pause, self.attempts, rates.longest_pause)
        now = time.monotonic()
        # If other signals were accepted since the last rejection, the cause is this order, regardless of the error.
        others_accepted = 0 < self.rejected_at < last_accepted_at
        if others_accepted or not affects_all:
            self.fails_alone = True
        self.due = now + limit * random.uniform(0.5, 1)
        self.attempts = self.attempts + 1
        self.rejected_at = now


# -- backlog -----------------------------------------------------------------------------------------------------------
# The backlog: orders that get a signal without an event, after a start or a loss of runs. Tenants take turns.

_Line = OrderedDict[OrderRef, None]


class FairQueue:
    """A queue of orders in which tenants take turns.

    One tenant's orders leave in the sequence of their arrival, those that were added with `first` before the others.
    """

    def __init__(self) -> None:
        self._tenants: dict[OrderRef, str] = {}
        self._lines: OrderedDict[str, tuple[_Line, _Line]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._tenants)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self._tenants

    def add(self, ref: OrderRef, tenant: str, *, first: bool = False) -> None:
        """Adds an order. One that is queued already keeps its place, unless `first` moves it ahead."""
        tenant = self._tenants.setdefault(ref, tenant)
        ahead, behind = self._lines.setdefault(tenant, (_Line(), _Line()))
        if first:
            behind.pop(ref, None)
            ahead[ref] = None
        elif ref not in ahead:
            behind[ref] = None

    def discard(self, ref: OrderRef) -> None:
        if (tenant := self._tenants.pop(ref, None)) is None:
            return
        for line in self._lines[tenant]:
            line.pop(ref, None)
        if not any(self._lines[tenant]):
            del self._lines[tenant]

    def pop(self) -> OrderRef | None:
        if not self._lines:
            return None
        tenant, (ahead, behind) = next(iter(self._lines.items()))
        self._lines.move_to_end(tenant)
        ref = next(iter(ahead or behind))
        self.discard(ref)
        return ref


class Backlog:
    """Two queues of orders that await a signal.

    urgent     the orders that are not Ready, or have a rotation due
    converged  the Ready orders, which are signalled slowly
    filled     is set when orders are added
    """

    def __init__(self, index: OrderIndex) -> None:
        self.urgent = FairQueue()
        self.converged = FairQueue()
        self.filled = asyncio.Event()
        self._index = index

    def __len__(self) -> int:
        return len(self.urgent) + len(self.converged)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self.converged or ref in self.urgent

    def add(self, unconverged_orders: Sequence[OrderRef], converged_orders: Sequence[OrderRef]) -> None:
        index = self._index
        due = [ref for ref in converged_orders if index.statistics.is_pressing(ref)]
        # Orders without a status for their current generation come first, because a user is waiting for that status.
        for ref in sorted((*due, *unconverged_orders), key=lambda ref: not index.is_unreported(ref)):
            self.urgent.add(ref, index.tenant(ref), first=index.statistics.is_pressing(ref))
            self.converged.discard(ref)
        for ref in converged_orders:
            if ref not in self.urgent:
                self.converged.add(ref, index.tenant(ref))
        self.filled.set()

    def discard(self, ref: OrderRef) -> None:
        self.converged.discard(ref)
        self.urgent.discard(ref)

    def prefer(self, orders: Sequence[OrderRef]) -> None:
        """Moves these Ready orders to the front of their tenant's queue. Orders that are not queued are ignored."""
        for ref in orders:
            if ref in self.converged:
                self.converged.add(ref, self._index.tenant(ref), first=True)


# -- the queue ---------------------------------------------------------------------------------------------------------
# An order's first event is normally signaled at once. Events that follow shortly are merged (*folded*) into one signal,
# which loses nothing because signals carry no data. An event that arrives while a signal is in flight causes another
# signal. The sections above have the limits, and the rules for delaying or dropping a signal.
#
# Due signals are sent round-robin by tenant, so one tenant's batch does not delay the others. Among a tenant's own
# orders, deletions and due rotations go first.

_HELD_SECONDS = 0.25
"""How often a held signal is checked for whether its order has a status."""

MOST_UNKNOWN = 20_000
"""The limit on signals for orders that do not exist, which a tenant can cause faster than they are sent."""

_BUSY_TASKS = 10
"""Above this many queued Temporal tasks, the backlog slows to one Ready order a second, so changes are not delayed."""


class WorkQueue:
    """The pending signals. `enqueue` and `add_to_backlog` may be called at any time, and `run` sends the signals."""

    def __init__(self, signaller: Signaller, index: OrderIndex, rates: RateLimits | None = None) -> None:
        self._signaller = signaller
        self._index = index
        self._rates = rates or RateLimits()
        self._pending: dict[OrderRef, PendingSignal] = {}
        self._in_flight: dict[OrderRef, PendingSignal] = {}
        self._signalled_at: dict[OrderRef, float] = {}
        self._queue: list[tuple[float, int, OrderRef]] = []
        self._count = itertools.count()
        self._due = FairQueue()
        self._backlog = Backlog(index)
        self._outdated: set[OrderRef] = set()
        self._wake = asyncio.Event()
        self._last_error = ""
        self._accepted_at = 0.0

    @property
    def pending(self) -> int:
        return len(self._pending) + len(self._in_flight)

    @property
    def backlog(self) -> int:
        return len(self._backlog)

    @property
    def unsent(self) -> set[OrderRef]:
        """The orders whose signal Temporal has not accepted yet."""
        return {*self._pending, *self._in_flight}

    def in_backlog(self, ref: OrderRef) -> bool:
        return ref in self._backlog

    @property
    def oldest(self) -> float:
        """The age in seconds of the oldest pending signal, without the orders that Temporal rejects individually."""
        waiting = itertools.chain(self._pending.values(), self._in_flight.values())
        times = [self._waits_since(signal) for signal in waiting if not signal.fails_alone]
        return max(0.0, time.monotonic() - min(times)) if times else 0.0

    def _waits_since(self, signal: PendingSignal) -> float:
        if signal.attempts:
            return signal.since
        # A deferred or rate-limited signal does not count as stuck as long as Temporal accepts other signals.
        return max(signal.since, signal.deferred_until, self._accepted_at)

    def enqueue(
        self,
        orders: Iterable[OrderRef],
        *,
        from_child: bool = False,
        irrelevant_when_ready: bool = False,
        origin: Hashable | None = None,
        may_wait: bool = False,
    ) -> None:
        """Schedules a signal for each order.

        from_child             the event came from a child
        irrelevant_when_ready  a Ready order can ignore the event
        origin                 a key for the object; a later event with the same key supersedes this event
        may_wait               the signal may be deferred while the order waits for other orders
        """
        now = time.monotonic()
        fold = self._rates.child_min_interval if from_child else self._rates.min_interval
        for ref in self._index.names.under_all_names(orders):
            # Remove the order from the backlog only if this signal is certain to be sent. Other signals can be dropped
            # if the order is Ready.
            if not irrelevant_when_ready and origin is None:
                self._backlog.discard(ref)
            signalled_at = self._signalled_at.get(ref, 0.0)
            signal = self._pending.get(ref)
            if signal is None:
                signal = PendingSignal(now, max(now, signalled_at + fold), fold)
                self._schedule(ref, signal)
            else:
                metrics.SIGNALS.add(1, {"outcome": "folded"})
            signal.add(
                from_child=from_child, irrelevant_when_ready=irrelevant_when_ready, origin=origin, may_wait=may_wait
            )
            # Move the signal forward if this event has a shorter merge interval, or if the signal is deferred, because
            # the event may have removed the cause.
            if fold < signal.min_interval or signal.deferral is not None:
                signal.min_interval = min(fold, signal.min_interval)
                due_at = max(now, signalled_at + signal.min_interval)
                if not signal.attempts and due_at < signal.due:
                    signal.due = due_at
                    self._schedule(ref, signal)

    def add_to_backlog(self, unconverged_orders: Sequence[OrderRef], converged_orders: Sequence[OrderRef]) -> None:
        """Schedules signals without an event: first for unconverged orders, and then for the others.

        `RateLimits.cold_start_per_second` limits the signals to the others.
        """
        self._backlog.add(unconverged_orders, converged_orders)

    def mark_outdated(self, orders: Iterable[OrderRef]) -> None:
        """Makes the next signal of each order replace its run, because another release has started that run."""
        self._outdated.update(orders)

    def prefer(self, orders: Sequence[OrderRef]) -> None:
        """Moves these Ready orders to the front of their tenant's queue in the backlog."""
        self._backlog.prefer(orders)

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._feed())
            bucket = TokenBucket(self._rates.per_second)
            slots = asyncio.Semaphore(self._rates.concurrency)
            while True:
                ref = await self._next_due_order()
                await bucket.take()
                await slots.acquire()
                self._in_flight[ref] = self._pending.pop(ref)
                self._due.discard(ref)
                group.create_task(self._send(ref)).add_done_callback(lambda _: slots.release())

    async def _next_due_order(self) -> OrderRef:
        """Waits until a signal is due, and returns its order.

        The signal stays in `_pending` until it is sent, so that further events are merged into it.
        """
        while True:
            self._wake.clear()
            if len(self._pending) > len(self._index) + MOST_UNKNOWN:
                self._forget_unknown_orders()
            self._collect_due()
            while ref := self._due.pop():
                signal = self._pending[ref]
                signal.update_wait(ref, self._index, self._rates)
                if signal.deferred_until > time.monotonic():
                    self._defer(ref, signal, signal.deferred_until)
                elif signal.is_held(ref, self._index, self._rates):
                    self._defer(ref, signal, time.monotonic() + _HELD_SECONDS)
                elif not signal.matters_when_ready and self._index.is_ready(ref):
                    del self._pending[ref]
                    metrics.SIGNALS.add(1, {"outcome": "forgotten"})
                else:
                    return ref
            pause = max(0.0, self._queue[0][0] - time.monotonic()) if self._queue else None
            try:
                async with asyncio.timeout(pause):
                    await self._wake.wait()
            except TimeoutError:
                continue

    def _forget_unknown_orders(self) -> None:
        """Drops the signals for orders that do not exist. `RunRecovery` finds any run that is left of them."""
        for ref in [ref for ref in self._pending if ref not in self._index]:
            del self._pending[ref]
            self._due.discard(ref)
            metrics.SIGNALS.add(1, {"outcome": "forgotten"})
        self._queue = [entry for entry in self._queue if entry[2] in self._pending]
        heapq.heapify(self._queue)

    def _collect_due(self) -> None:
        while self._queue and self._queue[0][0] <= time.monotonic():
            due_at, _, ref = heapq.heappop(self._queue)
            signal = self._pending.get(ref)
            # Skip stale heap entries, whose signal was rescheduled, dropped or sent, and orders
            # with a signal in flight.
            if signal is not None and signal.due == due_at and ref not in self._in_flight:
                self._due.add(ref, self._index.tenant(ref), first=self._index.statistics.is_pressing(ref))

    def _defer(self, ref: OrderRef, signal: PendingSignal, due_at: float) -> None:
        signal.due = due_at
        heapq.heappush(self._queue, (due_at, next(self._count), ref))

    async def _send(self, ref: OrderRef) -> None:
        signal = self._in_flight[ref]
        signalled_at = time.monotonic()
        tenant = self._index.tenant(ref) if ref in self._index else None
        try:
            outcome = await self._signaller.send_signal(ref, tenant, replace=ref in self._outdated)
        except SignalNotAccepted as error:
            self._retry_later(ref, signal, error)
        else:
            self._outdated.discard(ref)
            metrics.SIGNAL_LATENCY.record(time.monotonic() - signal.since)
            self._record_accepted(outcome)
        finally:
            del self._in_flight[ref]
            self._signalled_at[ref] = signalled_at
            self._forget_later(ref, signalled_at)
            # `_schedule` leaves out an order that is in flight, so a retry or a new event is scheduled only now.
            if again := self._pending.get(ref):
                again.due = max(again.due, signalled_at + again.min_interval)
                self._schedule(ref, again)

    def _schedule(self, ref: OrderRef, signal: PendingSignal) -> None:
        self._pending[ref] = signal
        if ref not in self._in_flight:
            heapq.heappush(self._queue, (signal.due, next(self._count), ref))
            self._wake.set()

    def _retry_later(self, ref: OrderRef, signal: PendingSignal, error: SignalNotAccepted) -> None:
        if meanwhile := self._pending.get(ref):
            signal.merge(meanwhile)
        signal.back_off(self._rates, affects_all=error.affects_all, last_accepted_at=self._accepted_at)
        self._pending[ref] = signal
        metrics.SIGNALS.add(1, {"outcome": "refused"})
        self._log_rejection(ref, signal, error)

    def _log_rejection(self, ref: OrderRef, signal: PendingSignal, error: SignalNotAccepted) -> None:
        """Warns once about an outage, and once about each order's own problem. Repetitions go to the debug log."""
        if signal.fails_alone:
            is_repeated = signal.attempts > 1
        else:
            is_repeated = str(error) == self._last_error
            self._last_error = str(error)
        level = logging.DEBUG if is_repeated else logging.WARNING
        text = "the signal for %s was not accepted and will be retried: %s"
        _log.log(level, text, ref.workflow_id, error, extra={"order": ref.workflow_id})

    def _record_accepted(self, outcome: str) -> None:
        metrics.SIGNALS.add(1, {"outcome": outcome})
        self._accepted_at = time.monotonic()
        if not self._last_error:
            return
        self._last_error = ""
        _log.info("Temporal accepts signals again; %d are pending", len(self._pending))
        for ref, signal in self._pending.items():
            # Temporal's outage is over, so retry the signals that it rejected without waiting for their backoff.
            if signal.attempts and not signal.fails_alone:
                signal.due = min(signal.due, time.monotonic())
                self._schedule(ref, signal)

    def _forget_later(self, ref: OrderRef, signalled_at: float) -> None:
        """Schedules the removal of the order's last signal time, which matters only for folding the next signal."""

        def forget() -> None:
            if self._signalled_at.get(ref) == signalled_at:
                del self._signalled_at[ref]

        longest = max(self._rates.min_interval, self._rates.child_min_interval)
        asyncio.get_running_loop().call_later(max(0.0, signalled_at + longest - time.monotonic()) + 0.05, forget)

    async def _feed(self) -> None:
        """Moves orders from the backlog to the queue while the queue is short."""
        busy = False
        asked_at = time.monotonic()
        while True:
            self._collect_due()
            if not self.backlog:
                self._backlog.filled.clear()
                await self._backlog.filled.wait()
            elif len(self._due) >= self._rates.concurrency:
                # The queue is kept short, so that the signal for a new event does not wait behind the backlog.
                await asyncio.sleep(0.05)
            elif ref := self._backlog.urgent.pop():
                self.enqueue([ref])
            else:
                if time.monotonic() - asked_at >= 1:
                    busy = await self._signaller.queued_tasks() > _BUSY_TASKS
                    asked_at = time.monotonic()
                await asyncio.sleep(max(1 / self._rates.cold_start_per_second, 1 if busy else 0))
                if ref := self._backlog.converged.pop():
                    self.enqueue([ref])
