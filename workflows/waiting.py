"""What a run waits for, and how."""

import asyncio
import contextlib
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from temporalio import workflow
from temporalio.common import Priority
from temporalio.exceptions import ActivityError, CancelledError
from temporalio.exceptions import TimeoutError as TemporalTimeout
from temporalio.workflow import ActivityCancellationType

from activities.api.children.naming import fairness_key
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import LAST_RESYNC
from activities.api.steps import payloads, poll_intervals
from activities.api.steps.payloads import InspectionState, ObservedOrder
from activities.api.temporal import retries
from activities.api.text.times import rfc3339
from activities.engine.steps import compensations_of, steps_of
from workflows import display
from workflows.schedule import WakeCause

# -- requests ----------------------------------------------------------------------------------------------------------
# The requests for a reconciliation, and the updates that wait for their result.


@dataclass
class ReconcileRequests:
    """Counts the requests and the reconciliations of one run. Reconciliations are numbered from 1.

    pending         a request has arrived since the current reconciliation began
    received_count  how many requests have arrived
    begun_count     how many reconciliations have begun, which is the number of the current one
    ended_count     the number of the latest reconciliation that has a result
    manual_number   the number of the latest reconciliation that a person has requested
    awaited_number  the number of the reconciliation that an update waits for
    closing         the run is about to end or to continue as new
    resynced        the last value of the annotation `RESYNC_REQUESTED` that was handled
    resynced_at     when that was
    postponed_to    when a newer value is handled, if it has to wait
    resync_arrived  a resync has arrived since the current reconciliation began
    inspection      the state of the kind's inspection, which checks Keystone for manual changes
    inspecting      the inspection has no result yet, so a resync does not count as handled
    """

    pending: bool = False
    manual_number: int = 0
    received_count: int = 0
    begun_count: int = 0
    ended_count: int = 0
    awaited_number: int = 0
    closing: bool = False
    resynced: str = ""
    resynced_at: datetime | None = None
    postponed_to: datetime | None = None
    resync_arrived: bool = False
    inspection: InspectionState = field(default_factory=InspectionState)
    inspecting: bool = False

    def add(self) -> None:
        self.pending = True
        self.received_count += 1

    def add_manual(self) -> None:
        self.manual_number = self.begun_count + 1
        self.add()

    def begin(self) -> None:
        self.pending = False
        self.begun_count += 1
        self._take_resyncs()

    def _take_resyncs(self) -> None:
        if self.resync_arrived:
            self.request_inspection()
        self.resync_arrived = False

    def set_inspection(self, inspection: InspectionState) -> None:
        self.inspection = inspection
        self.inspecting = inspection.is_pending

    def request_inspection(self) -> None:
        self.inspection = self.inspection.model_copy(update={"wanted": True})

    @property
    def is_manual(self) -> bool:
        """True if a person has requested the current reconciliation."""
        # Compare a range, so that a manual request still applies when an edit interrupts and restarts the
        # reconciliation.
        return self.ended_count < self.manual_number <= self.begun_count

    def consume_resync_annotation(self, order: ObservedOrder, interval: timedelta) -> bool:
        """Handles a new value of the resync annotation, and returns True if there is one.

        The current reconciliation then counts as requested by a person. The run remembers the value itself, because
        the API server drops it from the status under an older CRD. A value waits until `interval` after the last one.
        """
        self.postponed_to = None
        if not self._is_unhandled(order) or order.resync == self.resynced:
            return False
        if self.resynced_at and workflow.now() < self.resynced_at + interval:
            self.postponed_to = self.resynced_at + interval
            return False
        self.resynced, self.resynced_at = order.resync, workflow.now()
        self.manual_number = max(self.manual_number, self.begun_count)
        return True

    def status_fields(self, order: ObservedOrder) -> dict[str, str]:
        """Returns the status field that acknowledges a new resync annotation, once the inspection has its result."""
        if self._is_unhandled(order) and not (self.inspecting or self.postponed_to):
            return {LAST_RESYNC: order.resync}
        return {}

    def _is_unhandled(self, order: ObservedOrder) -> bool:
        """True if the order has a resync annotation that its status does not acknowledge yet."""
        return order.resync not in ("", order.status.get(LAST_RESYNC))

    def reserve_next(self) -> int:
        """Defers continue-as-new until the next reconciliation has ended, and returns that reconciliation's number."""
        self.awaited_number = self.begun_count + 1
        return self.awaited_number

    async def until_ended(self, number: int) -> None:
        """Waits until the reconciliation with this number has ended, or the run is closing."""
        await workflow.wait_condition(lambda: self.ended_count >= number or self.closing)

    async def until_inspected(self) -> None:
        """Waits until the open inspection has ended. Returns at once if none is open yet."""
        while self.inspecting and self.inspection.id and not self.closing:
            await self.until_ended(self.ended_count + 1)

    async def close(self) -> None:
        """Marks the run as closing, and waits until every update has returned, because updates end with their run."""
        self.closing = True
        await workflow.wait_condition(workflow.all_handlers_finished)
        # Record any last resync request, so that the next run performs its drift check.
        self._take_resyncs()


# -- waits -------------------------------------------------------------------------------------------------------------
# The ways in which a run waits: in a polling activity, on a timer, for timed-out steps, and in the task queue.


def priority(kind: OrderKind, activity: str, ref: OrderRef, *, has_run_step: bool = False) -> Priority:
    """Returns an activity's priority. Tenants take turns, and reconciliations in progress go before new ones.

    Only an order in an assigned namespace runs steps. The other activities inherit the fairness key that the watcher
    has given to the run.
    """
    is_last = activity in (payloads.REPORT.name, payloads.RELEASE.name)
    is_step = any(step.name == activity for step in steps_of(kind))
    is_compensation = any(compensation.name == activity for compensation in compensations_of(kind))
    follows_a_step = has_run_step and (is_step or is_compensation)
    return Priority(
        priority_key=payloads.FINISHING if is_last or follows_a_step else None,
        fairness_key=fairness_key(ref, is_assigned=True) if is_step else None,
    )


async def poll(wait: payloads.PollInput, priority: Priority, requests: ReconcileRequests) -> WakeCause:
    """Runs the polling activity until it ends or a request arrives, and returns what has ended the wait."""
    started_at = workflow.now()
    polling: workflow.ActivityHandle[None] = workflow.start_activity(
        payloads.POLL.name,
        wait,
        start_to_close_timeout=payloads.POLL_START_TO_CLOSE,
        retry_policy=retries.POLL_RETRY,
        cancellation_type=ActivityCancellationType.TRY_CANCEL,
        summary=display.plain_summary(wait.summary),
        priority=priority,
    )
    wakeup = asyncio.create_task(workflow.wait_condition(lambda: requests.pending))
    await workflow.wait([polling, wakeup], return_when=asyncio.FIRST_COMPLETED)
    for task in (polling, wakeup):
        task.cancel()
    result, _ = await asyncio.gather(polling, wakeup, return_exceptions=True)
    if isinstance(result, ActivityError) and not requests.pending:
        # Polls are retried forever. A permanent failure must not cause a busy loop of reconciliations.
        workflow.logger.warning("polling failed permanently: %s", result.cause or result)
        with contextlib.suppress(asyncio.TimeoutError):
            await workflow.wait_condition(lambda: requests.pending, timeout=wait.every)
    # Allow one second of tolerance, because the polling activity can return that much before the refresh is due.
    if wait.refresh is not None and workflow.now() - started_at >= timedelta(seconds=wait.refresh - 1):
        return WakeCause.REFRESH
    if wait.is_backoff or requests.pending:
        return WakeCause.EVENT
    return WakeCause.POLL


class Timer:
    """One durable timer that requests a reconciliation at the order's nearest date."""

    def __init__(self, requests: ReconcileRequests) -> None:
        self._requests = requests
        self._date: datetime | None = None
        self._task: asyncio.Task[None] | None = None

    def set(self, date: datetime | None, purpose: str) -> None:
        """Moves the timer to this date, or cancels it for None. An unchanged date adds no events to the history."""
        if self._task is not None:
            if date == self._date and not self._task.done():
                return
            self._task.cancel()
        self._date = date
        self._task = asyncio.create_task(self._wake_at(date, purpose)) if date else None

    def cancel_if_due(self) -> None:
        """Cancels the timer if its date has passed, because the reconciliation that is beginning covers that date."""
        if self._task is not None and self._date is not None and self._date <= workflow.now():
            self.set(None, "")

    async def _wake_at(self, date: datetime, purpose: str) -> None:
        left = (date - workflow.now()).total_seconds()
        # A worker with a slow clock can return a date in the past. Wait briefly in that case, to avoid a busy loop.
        seconds = min(left, poll_intervals.LONGEST_TIMER) if left > 0 else poll_intervals.FIRST_PAUSE
        await workflow.sleep(seconds, summary=f"{purpose} {rfc3339(date)}")
        self._requests.add()


@dataclass
class LateWrites:
    """Tracks timed-out or abandoned steps, which may still create a child. A teardown waits until they cannot.

    until      the time until which such a step might write
    first_run  the run may follow a terminated or failed one, whose steps are not reported to it
    """

    until: datetime | None
    first_run: bool

    def after_failure(self, error: ActivityError) -> None:
        """Extends `until` if the failed activity may still be running."""
        if isinstance(error.cause, TemporalTimeout):
            # The activity has timed out, but may still be writing if its worker started it late.
            self.until = workflow.now() + payloads.STEP_DEADLINE
        elif isinstance(error.cause, CancelledError):
            # The workflow was canceled, but the activity keeps running on its worker.
            self.until = workflow.now() + payloads.START_TO_CLOSE

    def allow_for_earlier_run(self) -> None:
        """Extends `until` if a step of a terminated or failed run may still be running."""
        if self.first_run:
            self.until = workflow.now() + payloads.START_TO_CLOSE

    def after_admission(self, *, is_new: bool) -> None:
        """Extends `until` for the steps of an earlier run, unless the order `is_new`.

        Only a run's first admission does so, because the run itself receives the result of every later step.
        """
        # Skip a new order, because no earlier workflow run can still be writing for it.
        if not is_new:
            self.allow_for_earlier_run()
        self.first_run = False

    def are_possible(self) -> bool:
        return self.until is not None and self.until > workflow.now()

    async def outlast(self) -> None:
        """Sleeps until no earlier step can write any more."""
        # A retried workflow has lost the `until` of its failed run, so assume that the steps of that run are still
        # writing.
        if workflow.info().attempt > 1:
            self.allow_for_earlier_run()
        if self.until is not None and self.are_possible():
            # Cap the wait, because the server's clock may have been wrong when `until` was set.
            max_wait = max(payloads.START_TO_CLOSE, payloads.STEP_DEADLINE)
            left = min(self.until - workflow.now(), max_wait)
            await workflow.sleep(left, summary="until timed-out or abandoned steps can no longer write")
        self.until = None
