"""Limits the steps that write at the same time, so that each finishes before its deadline.

K-ORC handles the objects of a kind one after another, so a step takes longer the more steps run beside it. A step that
misses its deadline costs a status write and another reconciliation. The worker therefore takes activities from Temporal
only while its window has room. The others stay in Temporal's queue, where waiting is free and tenants take turns.

The *window* is the number of steps that may write at once.
It is a quarter of the slots. Its size is fixed, so the pressure on K-ORC has a known bound, and a tenant whose
turn has come finds few objects before its own in K-ORC's queues.

Read-only activities do not count, and neither do steps whose backend does not respond.

Only first steps and polls always wait in the queue. The other activities are short or finish a begun order. If a slot
is free, Temporal hands them to the worker with the response to its workflow task (eager execution), which saves a
database write and a poll.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from temporalio import workflow
from temporalio.worker import (
    ActivityInboundInterceptor,
    CustomSlotSupplier,
    ExecuteActivityInput,
    Interceptor,
    SlotMarkUsedContext,
    SlotPermit,
    SlotReleaseContext,
    SlotReserveContext,
    StartActivityInput,
    WorkflowInboundInterceptor,
    WorkflowInterceptorClassInput,
    WorkflowOutboundInterceptor,
)

from activities.api.steps.payloads import ADMIT, EXAMINE, FINISHING
from activities.clients.slots import BackendSlots, RunningActivity

_RECHECK_SECONDS = 0.5
"""How often a full window is checked for steps that have stalled."""


class WriteLimiter(CustomSlotSupplier, Interceptor):
    """Supplies a worker's activity slots, and intercepts its activities. `report` receives the number of free slots."""

    def __init__(self, slots: int, report: Callable[[int], None]) -> None:
        self.slots = slots
        self._report = report
        self._backends = BackendSlots(slots)
        # Track the permits in a set instead of a counter, because the Temporal SDK's threads also reserve slots.
        self._reserved: set[SlotPermit] = set()
        self._running: set[RunningActivity] = set()
        self._changed = asyncio.Event()
        self._next = asyncio.Lock()
        self._loop = asyncio.get_running_loop()
        report(slots)

    @property
    def size(self) -> int:
        """How many steps may write at once. It is at least two, because an order's steps run side by side."""
        return min(self.slots, max(2, self.slots // 4))

    def intercept_activity(self, next: ActivityInboundInterceptor) -> ActivityInboundInterceptor:
        return _ActivityCountingInterceptor(next, self)

    def workflow_interceptor_class(self, input: WorkflowInterceptorClassInput) -> type[WorkflowInboundInterceptor]:
        return _WorkflowInterceptor

    @contextmanager
    def running(self) -> Iterator[RunningActivity]:
        """Counts an activity as running during the block, and reports the number of free slots."""
        running = self._backends.enter()
        self._running.add(running)
        self._report(self.slots - len(self._running))
        self._changed.set()
        try:
            yield running
        finally:
            self._running.remove(running)
            self._report(self.slots - len(self._running))

    async def reserve_slot(self, ctx: SlotReserveContext) -> SlotPermit:
        async with self._next:
            while not self._has_room():
                self._changed.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(_RECHECK_SECONDS if self._running else None):
                        await self._changed.wait()
            return self._reserve()

    def try_reserve_slot(self, ctx: SlotReserveContext) -> SlotPermit | None:
        """Reserves a slot for an eager activity, even if the window is full. Returns None without a free slot."""
        return self._reserve() if len(self._reserved) < self.slots else None

    def mark_slot_used(self, ctx: SlotMarkUsedContext) -> None:
        """Does nothing, because `running` records the use."""

    def release_slot(self, ctx: SlotReleaseContext) -> None:
        """Frees the slot. The SDK calls this on its own threads, possibly after the event loop has closed."""
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._release, ctx.permit)

    def _reserve(self) -> SlotPermit:
        permit = SlotPermit()
        self._reserved.add(permit)
        return permit

    def _release(self, permit: SlotPermit) -> None:
        self._reserved.discard(permit)
        self._changed.set()

    def _has_room(self) -> bool:
        # Count the slots that are still waiting for a task from Temporal, because each may receive a step that writes.
        awaiting_task = len(self._reserved) - len(self._running)
        load = awaiting_task + sum(running.counts for running in self._running)
        return len(self._reserved) < self.slots and load < self.size


class _ActivityCountingInterceptor(ActivityInboundInterceptor):
    def __init__(self, inner: ActivityInboundInterceptor, limiter: WriteLimiter) -> None:
        super().__init__(inner)
        self._limiter = limiter

    async def execute_activity(self, input: ExecuteActivityInput) -> Any:
        with self._limiter.running():
            return await super().execute_activity(input)


class _WorkflowInterceptor(WorkflowInboundInterceptor):
    def init(self, outbound: WorkflowOutboundInterceptor) -> None:
        super().init(_EagerExecutionInterceptor(outbound))


class _EagerExecutionInterceptor(WorkflowOutboundInterceptor):
    """Disables eager execution for first steps and polls, so that they wait their turn in Temporal's queue."""

    def start_activity(self, input: StartActivityInput) -> workflow.ActivityHandle[Any]:
        eager = input.priority.priority_key == FINISHING or input.activity in (ADMIT.name, EXAMINE.name)
        input.disable_eager_execution = not eager
        return super().start_activity(input)
