"""The loop of every order's workflow: receive signals, reconcile, report, wait, continue as new."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, ClassVar, NoReturn

from temporalio import workflow
from temporalio.common import RetryPolicy
from temporalio.exceptions import ActivityError, ApplicationError
from temporalio.exceptions import TimeoutError as TemporalTimeout

with workflow.unsafe.imports_passed_through():
    from activities.api.orders import conditions, gates
    from activities.api.orders.declaration import OrderKind
    from activities.api.orders.identity import OrderRef
    from activities.api.orders.verdict import Outcome, Verdict
    from activities.api.planes.controlplane import ControlPlane
    from activities.api.steps import payloads, poll_intervals
    from activities.api.temporal import retries
    from activities.api.temporal.replies import Described, phase_of
    from activities.api.text.times import rfc3339
    from activities.workloads.replacements import EvictionResult
    from workflows import display, waiting
    from workflows.schedule import Attempt, NextWait, ReconcileResult, RunState, WakeCause, next_wait
    from workflows.waiting import ReconcileRequests


# -- failures ----------------------------------------------------------------------------------------------------------
# The ways in which a reconciliation ends early.


class StepFailed(Exception):
    """A step has failed and will not be retried in this reconciliation.

    known  the status fields that it had determined by then
    """

    def __init__(self, text: str, type_: str = "", known: Mapping[str, Any] | None = None) -> None:
        super().__init__(text)
        self.type = type_
        self.known = known or {}


class OrderChanged(Exception):
    """The order changed during the reconciliation, which has to start again."""


class RunFinished(Exception):
    """Ends the run, because its order is gone or has lost our finalizer."""


def failure_of(error: ActivityError, summary: str) -> StepFailed | OrderChanged:
    """Converts an activity's error. A timeout has no message of its own, so it is described by `summary`."""
    cause = error.cause
    if isinstance(cause, ApplicationError):
        if cause.type == payloads.MOVED:
            return OrderChanged()
        known = next((detail for detail in cause.details if isinstance(detail, dict)), None)
        return StepFailed(cause.message, cause.type or "", known)
    if isinstance(cause, TemporalTimeout):
        return StepFailed(f"{summary}: no answer in time")
    return StepFailed(f"{summary}: {cause or error}")


# -- the loop ----------------------------------------------------------------------------------------------------------
# A run begins with a reconciliation, and all state is in the cluster. So a lost, duplicated or reordered signal is
# harmless, and a run can restart at any point. `schedule` decides how long the run waits.
#
# A run lasts one release (`worker.outdated_runs`), so workflow code can change without `workflow.patched`.

# A workflow continues as new when its history exceeds this many events or signals.
LONG_HISTORY = 500
MANY_SIGNALS = 200


class OrderWorkflow:
    """One order's run: its signal, update and query handlers, and the loop around `reconcile`.

    usable    the status reports Ready, and nothing is known to be wrong with the order
    orphaned  the input for a teardown if the order vanishes; `RunState` explains it
    examined  replaces the teardown's first `examine`
    """

    kind: ClassVar[OrderKind]
    tearing_down: ClassVar[bool] = False

    @workflow.init
    def __init__(self, run_state: RunState | None = None) -> None:
        before = run_state or RunState()
        self.ref = OrderRef.parse(workflow.info().workflow_id)
        self.order = payloads.ObservedOrder()
        self._plane: ControlPlane | None = None
        self.usable = False
        self.orphaned = before.orphaned
        self.result = ReconcileResult(tearing_down=self.tearing_down, verdicts=before.verdicts)
        self.requests = ReconcileRequests(resynced=before.resynced, inspection=before.inspection)
        self.requests.inspecting = before.inspection.is_pending and not self.tearing_down
        is_first_run = run_state is None or workflow.info().attempt > 1
        self.examined = None if is_first_run else before.examined
        self.late_writes = waiting.LateWrites(before.late_until, is_first_run)
        self._backoff = before.backoff()
        self._attempt = Attempt()
        self._wait = NextWait()

    # -- handlers -----------------------------------------------------------------------------------------------

    @workflow.signal(description="Something this order depends on has changed. Sent by the watcher; no payload.")
    def changed(self) -> None:
        self.requests.add()

    @workflow.signal(
        description="Reconcile now, reset the backoff, and check Keystone for drift. Sent manually; no payload."
    )
    def resync(self) -> None:
        self._backoff = self._backoff.reset()
        self.requests.resync_arrived = True
        self.requests.add_manual()

    @workflow.update(description="Reconcile now and return the result.")
    async def resync_now(self) -> Described:
        self.requests.resync_arrived = True
        await self.next_reconcile()
        await self.requests.until_inspected()
        return self.describe()

    @workflow.query(description="The result of the last reconciliation, and what the order is waiting for.")
    def describe(self) -> Described:
        return Described(
            order=self.ref.workflow_id,
            phase=phase_of(tearing_down=self.result.tearing_down),
            verdicts=self.result.verdicts,
            ready=self.result.ready,
            note=self.result.note,
            left=self.result.remaining,
            next_look_seconds=self._wait.poll_seconds,
            pending=self.requests.inspecting,
        )

    async def next_reconcile(self) -> None:
        """Requests a new reconciliation and waits until it, or the run, has ended."""
        self._backoff = self._backoff.reset()
        self.requests.add_manual()
        await self.requests.until_ended(self.requests.reserve_next())

    # -- the loop -----------------------------------------------------------------------------------------------

    async def reconcile(self) -> None:
        """Reconciles once and passes the result to `report`. Raises `RunFinished` to end the run."""
        raise NotImplementedError

    async def reconcile_loop(self) -> None:
        timer = waiting.Timer(self.requests)
        wake_cause = WakeCause.EVENT
        while True:
            timer.cancel_if_due()
            started_at = self._begin_reconcile()
            try:
                pause = await self._try_reconcile()
            except RunFinished:
                if await self._try_finish_run(started_at):
                    return
                # Keep running, because a signal arrived while finishing. It may be for a new order with the same name.
                continue
            self._end_reconcile(started_at, pause, wake_cause)
            if self._should_continue_as_new():
                await self.hand_over(workflow.info().workflow_type)
            timer.set(self.result.due_at, display.timer_purpose(self.result))
            wake_cause = await self._wait_for_next_reconcile()

    def _begin_reconcile(self) -> datetime:
        """Resets the state of one reconciliation, and returns its start time."""
        now = workflow.now()
        # After minutes of failures, activities get one attempt only. A signal brings the retries back, because it may
        # mean that the outage is over, and one transient error must not cause another long pause.
        self._attempt = Attempt(tries_once=self._backoff.is_lasting(now) and not self.requests.pending)
        self.requests.begin()
        self.result = replace(
            self.result, note="", remaining=(), waits_in="", due_at=None, retried=False, step_verdicts=()
        )
        return now

    async def _try_reconcile(self) -> float | None:
        """Reconciles once. Returns a pause in seconds if the reconciliation has to be repeated, else None."""
        try:
            await self.reconcile()
        except OrderChanged:
            self._backoff = replace(self._backoff, interruptions=self._backoff.interruptions + 1)
            return self._backoff.pause_after_interruption
        except StepFailed as failure:
            # This error does not belong to a specific condition. For example, the order could not be read.
            self._backoff = replace(self._backoff, interruptions=0)
            self._update_grace()
            if self._attempt.in_grace:
                # During the grace period, show the error only in the Temporal UI and leave the order's status Ready.
                self.result = replace(self.result, note=str(failure))
                return poll_intervals.GRACE_PAUSE
            pause = self._count_failure()
            await self._report_failure(failure)
            return pause
        self._backoff = replace(self._backoff, interruptions=0)
        if self._attempt.in_grace:
            # A step has failed, but the status does not report it during the grace period. Retry soon.
            return poll_intervals.GRACE_PAUSE
        if not self.result.failed:
            self._backoff = self._backoff.after_success()
        return None

    def _end_reconcile(self, started_at: datetime, pause: float | None, wake_cause: WakeCause) -> None:
        """Counts the reconciliation as ended, measures it, and plans the wait."""
        # Do not count an interrupted reconciliation, so that update handlers keep waiting for one that has a result.
        if not self._backoff.interruptions:
            self.requests.ended_count = self.requests.begun_count
        label = display.result_label(
            self.result, order_changed=bool(self._backoff.interruptions), ended_early=pause is not None
        )
        display.record_duration(self.kind, started_at, label)
        self._wait, self._backoff = next_wait(
            self.result,
            self._backoff,
            workflow.now(),
            pause=pause,
            wake_cause=wake_cause,
            paused=bool(self.order.paused),
            check_every=self.order.check_every if self.ref.cluster else None,
        )
        self._update_temporal_ui()

    async def _try_finish_run(self, started_at: datetime) -> bool:
        """Prepares the end of the run. Returns False if a request has arrived, so that the run must go on."""
        if self.requests.pending:
            return False
        self.result = replace(self.result, note="Nothing is left to do for this order.")
        display.record_duration(self.kind, started_at, "over")
        await self.requests.close()
        if self.requests.pending:
            # A request arrived while the last update handlers were finishing, so keep the workflow running.
            self.requests.closing = False
            return False
        return True

    async def _wait_for_next_reconcile(self) -> WakeCause:
        """Waits until the next reconciliation is due, and returns what has ended the wait."""
        if self.requests.pending:
            return WakeCause.EVENT
        if self._wait.poll_seconds is None:
            # Nothing needs polling, so wait for a signal or the timer. That adds no events to the history.
            await workflow.wait_condition(lambda: self.requests.pending)
            return WakeCause.EVENT
        wait = payloads.PollInput(
            ref=self.ref,
            tearing_down=self.tearing_down,
            generation=self.order.generation,
            paused=self.order.paused,
            # Polling does not check for drift, so give it the steps' verdicts from before the drift check to compare
            # with.
            verdicts=self.result.step_verdicts or self.result.verdicts,
            inspected=bool(self.result.step_verdicts),
            left=self.result.remaining,
            every=self._wait.poll_seconds,
            refresh=self._wait.refresh_seconds,
            is_backoff=self._wait.is_backoff,
            summary=display.waiting_for(self.result),
        )
        priority = waiting.priority(self.kind, payloads.POLL.name, self.ref)
        return await waiting.poll(wait, priority, self.requests)

    def _should_continue_as_new(self) -> bool:
        length = workflow.info().get_current_history_length()
        if self.requests.awaited_number > self.requests.ended_count and length < 2 * LONG_HISTORY:
            # Postpone continue-as-new, because an update handler is still waiting for a result and cannot carry over to
            # the next run.
            return False
        return (
            length > LONG_HISTORY
            or self.requests.received_count > MANY_SIGNALS
            or workflow.info().is_continue_as_new_suggested()
        )

    # -- methods for subclasses ---------------------------------------------------------------------------------

    async def step[Answer](
        self, activity: payloads.Activity[Answer], argument: object, summary: str, retry: RetryPolicy | None = None
    ) -> Answer:
        """Runs one activity. Raises `OrderChanged`, or `StepFailed` with the summary in its text."""
        started_at = workflow.now()
        if retry is None:
            retry = retries.ONCE if self._attempt.tries_once else retries.RETRY
        is_slow = self.kind.is_slow and activity.result in (Outcome, payloads.RemovalOutcome)
        try:
            result: Answer = await workflow.execute_activity(
                activity.name,
                argument,
                result_type=activity.result,
                start_to_close_timeout=payloads.LONGEST_SLOW_STEP if is_slow else payloads.START_TO_CLOSE,
                heartbeat_timeout=payloads.START_TO_CLOSE if is_slow else None,
                retry_policy=retry,
                summary=display.activity_summary(self.kind, activity.name, self.result),
                priority=waiting.priority(self.kind, activity.name, self.ref, has_run_step=self._attempt.has_run_step),
            )
        except ActivityError as error:
            self._attempt.failed_step_duration = workflow.now() - started_at
            self.late_writes.after_failure(error)
            raise failure_of(error, summary) from None
        return result

    def observe(self, admission: payloads.AdmissionResult) -> None:
        """Stores the order that `admit` or `examine` has read. An edit or a resync of it shortens the back-off."""
        before = self.order
        self.order = admission.order
        self._plane = admission.plane
        self.ref = self.ref.under(admission.made_on or self.ref.cluster)
        is_edited = (before.uid, before.generation) != (self.order.uid, self.order.generation)
        # Reset the backoff after an edit, which may have fixed the problem. The first read has no earlier version to
        # compare with.
        if before.uid and is_edited:
            self._backoff = replace(self._backoff, stuck_since=None)
        # A tenant can change the annotation at will, so limit the requests that it causes to other services.
        reading = (each.type for each in self.kind.conditions if each.is_read_at_resync and not self.order.deleted)
        reads_services = any(conditions.is_reported_true(self.order.status, type_) for type_ in reading)
        if self.requests.consume_resync_annotation(self.order, timedelta(minutes=1 if reads_services else 0)):
            # Treat a new value of the resync annotation like the `resync` signal.
            self._backoff = self._backoff.reset()
            self.on_annotation()

    def on_annotation(self) -> None:
        """Handles a new value of the annotation `c5c3.io/resync-requested-at`."""
        self.requests.request_inspection()

    async def report(self, outcome: Outcome, note: str = "", eviction: EvictionResult | None = None) -> None:
        """Writes the outcome to the order's status, unless the status is unchanged."""
        if any(verdict.trouble for verdict in outcome.verdicts):
            # Do this before updating `self.result`, because the grace period depends on when the previous verdicts
            # expire.
            self._update_grace()
        eviction = eviction or EvictionResult()
        dates = (eviction.again_at, self.requests.postponed_to, *(verdict.until for verdict in outcome.verdicts))
        due_at = min(filter(None, dates), default=None)
        self.result = replace(self.result, verdicts=outcome.verdicts, note=note, due_at=due_at, retried=outcome.retried)
        if self._attempt.in_grace:
            # Skip the status write, so that the order stays Ready while the failed step is retried.
            return
        verdicts = outcome.verdicts or self.replacement_verdicts()
        types = self.kind.condition_types_of(self.order.spec, verdicts)
        # After an error or in a teardown, a missing verdict does not mean that the condition is no longer requested.
        is_complete = bool(outcome.verdicts) and not self.tearing_down
        removed = self.kind.unrequested_conditions(verdicts) if is_complete else {}
        if eviction.is_off:
            removed[conditions.WORKLOADS_CURRENT] = ""
        patch = conditions.compute_status_patch(
            self.order.status,
            self.order.generation,
            types,
            (*verdicts, eviction.verdict) if eviction.verdict else verdicts,
            outcome.fields | self.requests.status_fields(self.order) | eviction.fields,
            note or conditions.first_cause(self.order.status, types, verdicts),
            workflow.now(),
            conditions.PAUSED if self.order.paused else conditions.NOT_ALL_READY,
            removed,
            gates.describe_end_date(self.ref, self._plane, workflow.now()),
        )
        if patch is not None:
            version = self.order.resource_version
            request = payloads.StatusPatch(ref=self.ref, uid=self.order.uid, resource_version=version, status=patch)
            if not await self.step(payloads.REPORT, request, f"report {display.headline(self.result)}"):
                raise OrderChanged
        # The order still exists and has our finalizer, so the input that was saved for cleaning up without it is no
        # longer needed.
        self.orphaned = None

    def replacement_verdicts(self) -> tuple[Verdict, ...]:
        """Returns the verdicts that `report` writes for an outcome without any. Only a teardown has some."""
        return ()

    def failure_verdict(self, type_: str, reason: str, failure: StepFailed) -> Outcome:
        """Counts a failed step, and returns its False verdict, which requests a retry after a growing pause."""
        if failure.type == payloads.TRANSPORT_RETRY_FAILED:
            # Report this missing permission under its own reason, whichever step has failed.
            reason = failure.type
        text = f"{failure} (tried again after a pause)"
        # The backoff can be long for an OpenBao error, because the watcher signals the order as soon as OpenBao is
        # back.
        pause = self._count_failure(is_probed=reason == payloads.OPENBAO)
        verdict = Verdict(type=type_, status=False, reason=reason, message=text, requeue_after=pause, trouble=True)
        return Outcome(verdicts=(verdict,), fields=dict(failure.known))

    async def hand_over(self, workflow_type: str, examined: payloads.AdmissionResult | None = None) -> NoReturn:
        """Continues as new with this workflow type, after all update handlers have finished."""
        if workflow_type != workflow.info().workflow_type:
            self.result = replace(self.result, note=f"The workflow continues as {workflow_type}.")
        await self.requests.close()
        run_state = RunState(
            **self._backoff.lasting_fields(),
            verdicts=self.result.verdicts,
            late_until=self.late_writes.until,
            orphaned=self.orphaned,
            # A pending signal may be for a later change, which only a new read would see.
            examined=None if self.requests.pending else examined,
            resynced=self.requests.resynced,
            inspection=self.requests.inspection,
        )
        workflow.continue_as_new(args=[run_state], workflow=workflow_type)

    # -- helpers ------------------------------------------------------------------------------------------------

    def _update_grace(self) -> None:
        """Sets `in_grace` if a Ready order is to retry its failed step before the status reports the failure."""
        if not self.usable:
            # Only a Ready order gets a grace period, whose purpose is to keep it Ready through a brief outage.
            return
        now = workflow.now()
        duration = self._attempt.failed_step_duration
        # The grace period starts when the failed step started, and the next attempt is assumed to take equally long. It
        # stops early if a verdict expires, because the order is not known to be Ready after that.
        self._backoff = self._backoff.with_grace(now - duration, self.result.verdicts)
        self._attempt.in_grace = self._backoff.allows_retry(now, duration)
        if self._attempt.in_grace:
            # Do not count failures during the grace period, so that the backoff starts at its minimum once a failure is
            # reported.
            self._backoff = replace(self._backoff, failures=0)

    def _count_failure(self, *, is_probed: bool = False) -> float:
        """Records a failed step, and returns the pause that follows the reconciliation."""
        self._backoff = self._backoff.after_failure(workflow.now(), failure_counted=self._attempt.failure_counted)
        self._attempt.failure_counted = True
        return self._backoff.pause(workflow.now(), is_probed=is_probed)

    async def _report_failure(self, failure: StepFailed) -> None:
        """Writes an error that belongs to no sub-condition, such as an unreadable plane, to `Ready`."""
        since = rfc3339(self._backoff.failing_since or workflow.now())
        self.result = replace(self.result, note=f"{failure} (since {since}; tried again after a pause)")
        if not self.order.uid:
            # The order has not been read successfully yet, so its status cannot be written.
            return
        # Save the last verdicts for the `describe` query, because `report` clears them. Drop them if the teardown
        # replaces them.
        verdicts = () if self.replacement_verdicts() else self.result.verdicts
        try:
            # Earlier verdicts are omitted, because the order may have changed or been replaced since.
            await self.report(Outcome(verdicts=(), fields=dict(failure.known)), self.result.note)
        except (OrderChanged, StepFailed) as error:
            workflow.logger.info("could not report the failure in the status: %s", error)
        finally:
            self.result = replace(self.result, verdicts=verdicts)

    def _update_temporal_ui(self) -> None:
        """Updates the run's search attributes and details for the Temporal UI."""
        in_grace = self._attempt.in_grace
        # Show the order as Ready during the grace period too, to match its status.
        if self.result.ready or in_grace:
            reason = conditions.ALL_READY
        elif self.order.paused:
            reason = conditions.PAUSED
        else:
            reason = display.unready_reason(self.result)
        display.set_search_attributes(self.ref, self.order.plane_key, reason)
        workflow.set_current_details(display.details(reason, self.result, self._wait, in_grace=in_grace))
