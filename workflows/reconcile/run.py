"""What every order's run does whatever its kind: hear rings, pass, report, wait, hand over.

A run begins with a full pass and keeps nothing that the cluster does not hold, so losing, doubling or reordering a
ring is harmless, and a run may start anew at any point.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, ClassVar, NoReturn, TypeVar

from temporalio import workflow
from temporalio.common import Priority
from temporalio.exceptions import ActivityError, ApplicationError, CancelledError
from temporalio.exceptions import TimeoutError as TemporalTimeout
from temporalio.workflow import ActivityCancellationType

with workflow.unsafe.imports_passed_through():
    from workflows.reconcile import conditions, search, steps
    from workflows.reconcile.kind import OrderKind
    from workflows.reconcile.naming import fairness_key, shortened
    from workflows.reconcile.order import OrderRef
    from workflows.reconcile.run_state import Described, RunState
    from workflows.reconcile.times import doubled
    from workflows.reconcile.verdict import FROZEN_SECONDS, REFRESH_SECONDS, UNREADY_REFRESH_SECONDS, Outcome, Verdict

LONG_HISTORY = 500
CONVERGED_HISTORY = 100
MANY_SIGNALS = 200
FIRST_PAUSE = 10.0
LONGEST_PAUSE = 60.0

Answer = TypeVar("Answer")


class Trouble(Exception):
    """A step could not find out or do what it is for, for as long as it was tried.

    known  status fields that it had found out by then
    """

    def __init__(self, text: str, type_: str = "", known: Mapping[str, Any] | None = None) -> None:
        super().__init__(text)
        self.type = type_
        self.known = known or {}


class Moved(Exception):
    """The order is not what the pass began with: begin another."""


class Over(Exception):
    """Nothing is left to do for this order."""


class Run:
    """One order's run: the handlers people and the watcher use, and the loop around a kind's pass."""

    kind: ClassVar[OrderKind]
    phase: ClassVar[str]

    @workflow.init
    def __init__(self, run_state: RunState | None = None) -> None:
        before = run_state or RunState()
        self.ref = OrderRef.parse(workflow.info().workflow_id)
        self.order = steps.OrderSeen()
        self._verdicts = before.verdicts
        self._left: tuple[str, ...] = ()
        self._note = ""
        self._requeue_after: float | None = None
        self._due_at: datetime | None = None
        self._signalled = False
        self._signals = 0
        self._reconciles_begun = 0
        self._reconciles_ended = 0
        self._reconcile_wanted = 0
        self._closing = False
        self._troubles = before.troubles
        self._paused_in = 0
        self._troubled_since = before.troubled_since
        self._late_until = before.late_until
        self.orphaned = before.orphaned
        self._first_run = run_state is None or workflow.info().attempt > 1
        self._moves = 0

    # -- what others may ask ------------------------------------------------------------------------------------

    @workflow.signal(description="Something this order depends on has changed. Carries nothing; rung by the watcher.")
    def changed(self) -> None:
        self._request_reconcile()

    @workflow.signal(description="Make a full pass now and clear any pause. Carries nothing; rung by people.")
    def resync(self) -> None:
        self._troubles = 0
        self._request_reconcile()

    @workflow.update(description="Make a full pass now, and answer with what it found.")
    async def resync_now(self) -> Described:
        await self.next_reconcile()
        return self.describe()

    @workflow.query(description="What the last pass found, and what is waited for.")
    def describe(self) -> Described:
        ready = bool(self._verdicts) and all(verdict.status for verdict in self._verdicts) and not self._note
        return Described(
            order=self.ref.workflow_id,
            phase=self.phase,
            verdicts=self._verdicts,
            ready=ready,
            note=self._note,
            left=self._left,
            next_look_seconds=self._requeue_after,
        )

    async def next_reconcile(self) -> None:
        """Asks for a whole pass that begins after this, and returns when it has ended, or the run does."""
        self.resync()
        wanted = self.hold_for_next_reconcile()
        await workflow.wait_condition(lambda: self._reconciles_ended >= wanted or self._closing)

    def hold_for_next_reconcile(self) -> int:
        """The number of the next pass; the run does not start anew of itself before it has ended."""
        self._reconcile_wanted = self._reconciles_begun + 1
        return self._reconcile_wanted

    @property
    def verdicts(self) -> tuple[Verdict, ...]:
        """What the last pass found."""
        return self._verdicts

    def _request_reconcile(self) -> None:
        self._signalled = True
        self._signals += 1

    # -- the loop -----------------------------------------------------------------------------------------------

    async def reconcile(self) -> None:
        """One reconciliation. It hands its result to `report` and `leave`."""
        raise NotImplementedError

    async def reconcile_loop(self) -> None:
        """Passes and waits until the order is over. `reconcile` says by `report` and `leave` what it found."""
        while True:
            self._signalled = False
            self._reconciles_begun += 1
            self._note, self._left, self._due_at = "", (), None
            begun = workflow.now()
            try:
                wait = await self._attempt()
            except Over:
                if await self._ends(begun):
                    return
                continue
            self._measure(begun, "moved" if self._moves else "error" if wait is not None else self._result())
            if not self._moves:
                self._reconciles_ended = self._reconciles_begun
            self._plan(wait)
            self._show()
            if self._should_continue_as_new():
                await self.hand_over(workflow.info().workflow_type)
            await self._wait(wait)

    async def _attempt(self) -> float | None:
        """Reconciles once. Returns the back-off in seconds if the order changed meanwhile or a step failed."""
        try:
            await self.reconcile()
        except Moved:
            self._moves += 1
            # A client that writes the order continuously must not cause continuous reads.
            return doubled(0.2, self._moves, FIRST_PAUSE)
        except Trouble as trouble:
            self._moves = 0
            pause = self._pause()
            await self._report_trouble(trouble)
            return pause
        self._moves = 0
        if not any(verdict.trouble for verdict in self._verdicts):
            self._troubles, self._troubled_since = 0, None
        return None

    async def _ends(self, begun: datetime) -> bool:
        """Prepares the end of the run. False if a signal has arrived, also while the last update was answered."""
        if self._signalled:
            return False
        self._note = "Nothing is left to do for this order."
        self._measure(begun, "over")
        await self._close()
        self._closing = not self._signalled
        return self._closing

    async def step(self, activity: steps.Activity[Answer], argument: object, summary: str) -> Answer:
        """Runs one activity. Raises `Moved` or `Trouble`; this is the one place that catches `ActivityError`."""
        try:
            result: Answer = await workflow.execute_activity(
                activity.name,
                argument,
                result_type=activity.result,
                start_to_close_timeout=steps.START_TO_CLOSE,
                retry_policy=steps.RETRY,
                summary=shortened(summary),
                priority=self._fair(),
            )
            return result
        except ActivityError as error:
            cause = error.cause
            if isinstance(cause, ApplicationError):
                if cause.type == steps.MOVED:
                    raise Moved from None
                known = next((detail for detail in cause.details if isinstance(detail, dict)), None)
                raise Trouble(cause.message, cause.type or "", known) from None
            if isinstance(cause, TemporalTimeout):
                self._late_until = workflow.now() + steps.STEP_DEADLINE
                raise Trouble(f"{summary}: no answer in time") from None
            if isinstance(cause, CancelledError):  # of the whole run, by a person; the step does not hear of it
                self._late_until = workflow.now() + steps.START_TO_CLOSE
            raise Trouble(f"{summary}: {cause or error}") from None

    async def report(self, outcome: Outcome, note: str = "") -> None:
        """Makes the order's status say what was found, by a write only if it says something else now.

        Whether it writes is replayed: other words in `conditions`, or in a note, are another step order for runs that
        have written the old ones, and need `workflow.patched` like it.
        """
        self._verdicts, self._note = outcome.verdicts, note
        self._due_at = min((verdict.until for verdict in outcome.verdicts if verdict.until), default=None)
        patch = conditions.changes(
            self.order.status,
            self.order.generation,
            self.kind.condition_types,
            outcome.verdicts,
            outcome.fields,
            note,
            workflow.now(),
        )
        if patch is None:
            self.orphaned = None  # its admission has said it
            return
        report = steps.Report(
            ref=self.ref, uid=self.order.uid, resource_version=self.order.resource_version, status=patch
        )
        if not await self.step(steps.REPORT, report, f"report {_headline(outcome.verdicts, note)}"):
            raise Moved
        self.orphaned = None

    def trouble_verdict(self, type_: str, reason: str, trouble: Trouble) -> Outcome:
        """The `…Error` verdict of a step that could not be done; a whole pass follows after a growing pause.

        A step that may not clear a transport error says so by a reason of its own.
        """
        reason = trouble.type if trouble.type == steps.TRANSPORT_RETRY_FAILED else reason
        text = f"{trouble} (tried again after a pause)"
        verdict = Verdict(
            type=type_, status=False, reason=reason, message=text, requeue_after=self._pause(), trouble=True
        )
        return Outcome(verdicts=(verdict,), fields=dict(trouble.known))

    def leave(self, left: Sequence[str]) -> None:
        """What a deletion waits for."""
        self._left = tuple(left)

    async def hand_over(self, workflow_type: str) -> NoReturn:
        """Starts the run anew, as this type or as the order's other one, once every caller has its answer."""
        if workflow_type != workflow.info().workflow_type:
            self._note = f"The order goes on as {workflow_type}."
        await self._close()
        run_state = RunState(
            verdicts=self._verdicts,
            troubles=self._troubles,
            troubled_since=self._troubled_since,
            late_until=self._late_until,
            orphaned=self.orphaned,
        )
        workflow.continue_as_new(args=[run_state], workflow=workflow_type)

    def finds_served(self, *, begun: bool) -> None:
        """The order is there: what is deleted from now on is deleted under this run, which knows of its steps.

        begun  it is new, and had no run before this one
        """
        if not begun:
            self.finds_deleted()
        self._first_run = False

    def finds_deleted(self) -> None:
        """A run that has never seen the order otherwise may follow one that was terminated or failed. Steps of that one
        live on, and nobody hears whether they time out."""
        if self._first_run:
            self._late_until = workflow.now() + steps.START_TO_CLOSE

    async def outlive_late_writes(self) -> None:
        """Waits until no step that timed out, or that was left behind, can still be writing."""
        if workflow.info().attempt > 1 and workflow.patched("a-reborn-teardown-waits"):
            self.finds_deleted()
        if self._late_until is not None and self._late_until > workflow.now():
            # Not longer than that ever is, whatever the server's clock said when the time was set.
            longest = max(steps.START_TO_CLOSE, steps.STEP_DEADLINE)
            left = min(self._late_until - workflow.now(), longest)
            await workflow.sleep(left, summary="until no step that timed out, or was left behind, can write")
        self._late_until = None

    # -- inner parts --------------------------------------------------------------------------------------------

    def _fair(self) -> Priority:
        """Workers take turns between control planes, so that one tenant's storm delays nobody else."""
        return Priority(fairness_key=fairness_key(self.order.plane_key or self.ref.namespace))

    def _pause(self) -> float:
        if self._paused_in != self._reconciles_begun:  # several blocks of one pass fail together
            self._paused_in = self._reconciles_begun
            self._troubles += 1
        self._troubled_since = self._troubled_since or workflow.now()
        return doubled(FIRST_PAUSE, self._troubles - 1, LONGEST_PAUSE)

    async def _report_trouble(self, trouble: Trouble) -> None:
        """Puts a trouble that no condition is for into `Ready`, if the order can be written at all."""
        since = self._troubled_since.strftime("%Y-%m-%dT%H:%M:%SZ") if self._troubled_since else ""
        self._note = f"{trouble} (since {since}; tried again after a pause)"
        if not self.order.uid:
            return
        known = self._verdicts
        try:
            # Not what was found before: it may be of an order that was another then, and must not be said of this one.
            await self.report(Outcome(verdicts=(), fields=dict(trouble.known)), self._note)
        except (Moved, Trouble) as again:
            workflow.logger.info("the trouble could not be reported: %s", again)
        finally:
            self._verdicts = known

    def _result(self) -> str:
        if any(verdict.trouble for verdict in self._verdicts):
            return "error"
        return "ready" if self.describe().ready else "waiting"

    def _measure(self, begun: datetime, result: str) -> None:
        """How long a pass took, its steps and their waiting for a worker included. A replay measures nothing."""
        workflow.metric_meter().create_histogram_timedelta(
            "c5c3_pass_duration", "Duration of a whole pass over an order", "s"
        ).record(workflow.now() - begun, {"kind": self.kind.name, "result": result})

    def _plan(self, pause: float | None) -> None:
        """When the order is looked at again if nobody rings; None means never."""
        refresh = self._refresh()
        delays = [verdict.requeue_after for verdict in self._verdicts if verdict.requeue_after is not None]
        delays += [FIRST_PAUSE] if self._left else []
        delays += [FROZEN_SECONDS] if self.order.paused else []
        delays += [refresh] if refresh is not None else []
        self._requeue_after = pause if pause is not None else min(delays, default=None)

    async def _wait(self, pause: float | None) -> None:
        if self._signalled:
            return
        if self._requeue_after is None:
            await self._signal_or_date()
            return
        blind = pause is not None or any(verdict.trouble for verdict in self._verdicts)
        await self._poll(self._requeue_after, self._refresh(), blind)

    async def _signal_or_date(self) -> None:
        """Waits for a signal. If a step has returned a date, one durable timer ends the wait then."""
        left = None
        if self._due_at is not None:
            left = (self._due_at - workflow.now()).total_seconds()
            left = left if left > 0 else FIRST_PAUSE  # a worker whose clock is slow returns the same date again
        with contextlib.suppress(TimeoutError):
            await workflow.wait_condition(lambda: self._signalled, timeout=left, timeout_summary="until the next date")

    def _refresh(self) -> float | None:
        """Seconds until a whole pass is due in any case: no plane event need reach an order on a target cluster, and
        what an order waits for may need a step again that its looks do not ask about, like its role in OpenBao.

        A refusal that asks for no look at all is left alone.
        """
        unready = [verdict for verdict in self._verdicts if not verdict.status]
        if any(verdict.requeue_after is None for verdict in unready):
            return None
        if self.ref.cluster:
            return REFRESH_SECONDS
        return UNREADY_REFRESH_SECONDS if unready and self.phase == "serving" else None

    async def _poll(self, every: float, refresh: float | None, blind: bool) -> None:
        wait = steps.Wait(
            ref=self.ref,
            tearing_down=self.phase != "serving",
            generation=self.order.generation,
            paused=self.order.paused,
            verdicts=self._verdicts,
            left=self._left,
            every=every,
            refresh=refresh,
            blind=blind,
            words=self._waiting_for(),
        )
        polling: workflow.ActivityHandle[None] = workflow.start_activity(
            steps.POLL.name,
            wait,
            start_to_close_timeout=steps.POLL_START_TO_CLOSE,
            retry_policy=steps.POLL_RETRY,
            cancellation_type=ActivityCancellationType.TRY_CANCEL,
            summary=shortened(wait.words),
            priority=self._fair(),
        )
        wakeup = asyncio.create_task(self._signal_or_date())
        await workflow.wait([polling, wakeup], return_when=asyncio.FIRST_COMPLETED)
        due = wakeup.done()
        for task in (polling, wakeup):
            task.cancel()
        result, _ = await asyncio.gather(polling, wakeup, return_exceptions=True)
        if isinstance(result, ActivityError) and not (self._signalled or due):
            # A look is tried for ever; one that failed for good must not make us pass at full speed.
            workflow.logger.warning("the looks ended: %s", result.cause or result)
            with contextlib.suppress(asyncio.TimeoutError):
                await workflow.wait_condition(lambda: self._signalled, timeout=every)

    def _should_continue_as_new(self) -> bool:
        length = workflow.info().get_current_history_length()
        if self._reconcile_wanted > self._reconciles_ended and length < 2 * LONG_HISTORY:
            return False  # an accepted update has still to hear of its own pass
        return (
            length > LONG_HISTORY
            or self._signals > MANY_SIGNALS
            or (self.describe().ready and not self._moves and length > CONVERGED_HISTORY)
            or workflow.info().is_continue_as_new_suggested()
        )

    async def _close(self) -> None:
        """Answers every accepted update before the run ends: an update does not outlive its run."""
        self._closing = True
        await workflow.wait_condition(workflow.all_handlers_finished)

    def _waiting_for(self) -> str:
        waits = [*self._left, *(f"{v.reason}: {v.message}" for v in self._verdicts if not v.status)]
        return (self._note and not self._left and self._note) or (waits[0] if waits else "the next refresh")

    def _show(self) -> None:
        """Search attributes (an event only when one changed) and the current details, for people in the UI."""
        described = self.describe()
        unready = next(
            (v.reason for v in self._verdicts if not v.status), "" if self.phase == "serving" else "Deleting"
        )
        wanted: Mapping[Any, str] = {
            search.KIND: self.kind.name,
            search.NAMESPACE: self.ref.namespace,
            search.CLUSTER: self.ref.cluster or search.MANAGEMENT,
            search.PLANE: shortened(self.order.plane_key) or "unknown",
            search.READY: "True" if described.ready else "False",
            search.REASON: unready or ("AllReady" if described.ready else "NotAllReady"),
        }
        known = workflow.info().typed_search_attributes
        updates = [key.value_set(value) for key, value in wanted.items() if known.get(key) != value]
        if updates:
            workflow.upsert_search_attributes(updates)
        lines = [f"- **{v.type}** {'True' if v.status else 'False'} `{v.reason}`: {shortened(v.message, 500)}" for v in self._verdicts]  # fmt: skip  # noqa: E501
        lines += [f"- waits for {shortened(each, 500)}" for each in self._left]
        if self._note:
            lines.append(f"- **Ready** False: {shortened(self._note, 500)}")
        lines.append(
            f"- next look {f'in {self._requeue_after:g} s' if self._requeue_after is not None else 'when it is rung'}"
        )
        if self._due_at is not None:
            lines.append(f"- next date {self._due_at:%Y-%m-%dT%H:%M:%SZ}")
        workflow.set_current_details("\n".join([f"`{self.ref.key}` is {self.phase}", "", *lines]))


def _headline(verdicts: Sequence[Verdict], note: str) -> str:
    unready = next((verdict for verdict in verdicts if not verdict.status), None)
    return unready.reason if unready else (shortened(note) if note else "Ready")
