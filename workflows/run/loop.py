"""The loop of every order's workflow: receive signals, reconcile, report, wait, continue as new.

A run begins with a reconciliation, and all state is in the cluster. So a lost, duplicated or reordered signal is
harmless, and a run can restart at any point.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, ClassVar, NoReturn, TypeVar

from temporalio import workflow
from temporalio.common import Priority, RetryPolicy
from temporalio.exceptions import ActivityError, ApplicationError, CancelledError
from temporalio.exceptions import TimeoutError as TemporalTimeout
from temporalio.workflow import ActivityCancellationType

with workflow.unsafe.imports_passed_through():
    from workflows.declaration.kind import OrderKind
    from workflows.reconcile import conditions, pace, payloads
    from workflows.reconcile.naming import fairness_key, shortened
    from workflows.reconcile.order import OrderRef
    from workflows.reconcile.times import doubled
    from workflows.reconcile.verdict import FROZEN_SECONDS, REFRESH_SECONDS, UNREADY_REFRESH_SECONDS, Outcome, Verdict
    from workflows.run import search
    from workflows.run.state import Described, RunState

LONG_HISTORY = 500
CONVERGED_HISTORY = 100
MANY_SIGNALS = 200

DELETING = "Deleting"

_MARKUP = re.compile(r"[\\*_~<&\[@]|://|www\.|^[#>+-]", re.IGNORECASE)

Answer = TypeVar("Answer")


class Trouble(Exception):
    """A step has failed and will not be retried in this reconciliation.

    known  the status fields that it had determined by then
    """

    def __init__(self, text: str, type_: str = "", known: Mapping[str, Any] | None = None) -> None:
        super().__init__(text)
        self.type = type_
        self.known = known or {}


class Moved(Exception):
    """The order changed during the reconciliation, which has to start again."""


class Over(Exception):
    """Nothing is left to do for this order."""


class Run:
    """One order's run: its signal, update and query handlers, and the loop around `reconcile`."""

    kind: ClassVar[OrderKind]
    phase: ClassVar[str]

    @workflow.init
    def __init__(self, run_state: RunState | None = None) -> None:
        before = run_state or RunState()
        self.ref = OrderRef.parse(workflow.info().workflow_id)
        self.order = payloads.OrderSeen()
        self._verdicts = before.verdicts
        self._left: tuple[str, ...] = ()
        self._note = ""
        self._requeue_after: float | None = None
        self._due_at: datetime | None = None
        self._timer: tuple[datetime, asyncio.Task[None]] | None = None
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
        self._patches: set[str] = set()
        self._stuck_since = before.stuck_since
        self._grace_until = before.grace_until
        self._failed_after = timedelta()
        self._in_grace = False
        self._refreshed = False
        self._polled = False
        self._tries_once = False
        self._reasons = _reasons(before.verdicts)
        self.usable = False  # the status reads Ready, and nothing is known to be wrong with the order
        self.gated = False

    # -- handlers -----------------------------------------------------------------------------------------------

    @workflow.signal(description="Something this order depends on has changed. Sent by the watcher; no payload.")
    def changed(self) -> None:
        self._request_reconcile()

    @workflow.signal(description="Reconcile now and reset the back-off. Sent by people; no payload.")
    def resync(self) -> None:
        self._troubles, self._stuck_since = 0, None
        self._request_reconcile()

    @workflow.update(description="Reconcile now and return the result.")
    async def resync_now(self) -> Described:
        await self.next_reconcile()
        return self.describe()

    @workflow.query(description="The result of the last reconciliation, and the current wait.")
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
        """Requests a new reconciliation and waits until it, or the run, has ended."""
        self.resync()
        wanted = self.hold_for_next_reconcile()
        await workflow.wait_condition(lambda: self._reconciles_ended >= wanted or self._closing)

    def hold_for_next_reconcile(self) -> int:
        """Defers continue-as-new until the next reconciliation has ended, and returns that reconciliation's number."""
        self._reconcile_wanted = self._reconciles_begun + 1
        return self._reconcile_wanted

    @property
    def verdicts(self) -> tuple[Verdict, ...]:
        """The verdicts of the last reconciliation."""
        return self._verdicts

    def _request_reconcile(self) -> None:
        self._signalled = True
        self._signals += 1

    # -- the loop -----------------------------------------------------------------------------------------------

    async def reconcile(self) -> None:
        """One reconciliation. It hands its result to `report` and `leave`."""
        raise NotImplementedError

    async def reconcile_loop(self) -> None:
        """Alternates between reconciling and waiting until `reconcile` raises `Over`."""
        while True:
            # A signal may mean that the outage is over, and one transient error must not cause another long pause.
            lasting = self._troubles > 0 and _age(self._stuck_since) > pace.RECENT_SECONDS
            self._tries_once, self._signalled = lasting and not self._signalled, False
            self._reconciles_begun += 1
            self._note, self._left, self._due_at = "", (), None
            self._in_grace, self._failed_after = False, timedelta()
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
            self._set_timer()
            await self._wait(wait)

    async def _attempt(self) -> float | None:
        """Reconciles once. Returns the back-off in seconds if the order changed meanwhile or a step failed."""
        try:
            await self.reconcile()
        except Moved:
            self._moves += 1
            # A client that writes the order continuously must not cause continuous reads.
            return doubled(0.2, self._moves, pace.FIRST_PAUSE)
        except Trouble as trouble:
            self._moves = 0
            if self._stays_ready():
                self._note = str(trouble)
                return pace.GRACE_PAUSE
            pause = self._pause()
            await self._report_trouble(trouble)
            return pause
        self._moves = 0
        if self._in_grace:
            return pace.GRACE_PAUSE
        if not any(verdict.trouble for verdict in self._verdicts):
            self._stuck_since = None if self._troubles else self._stuck_since
            self._troubles, self._troubled_since, self._grace_until = 0, None, None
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

    async def step(
        self, activity: payloads.Activity[Answer], argument: object, summary: str, retry: RetryPolicy | None = None
    ) -> Answer:
        """Runs one activity. Raises `Moved` or `Trouble`; this is the one place that catches `ActivityError`."""
        begun = workflow.now()
        finishes = activity in (payloads.REPORT, payloads.RELEASE) or any(
            step.name == activity.name and step.after for step in self.kind.steps
        )
        try:
            result: Answer = await workflow.execute_activity(
                activity.name,
                argument,
                result_type=activity.result,
                start_to_close_timeout=payloads.START_TO_CLOSE,
                retry_policy=retry or (payloads.ONCE if self._tries_once else payloads.RETRY),
                summary=shortened(summary),
                priority=self._fair(finishes=finishes),
            )
            return result
        except ActivityError as error:
            cause, self._failed_after = error.cause, workflow.now() - begun
            if isinstance(cause, ApplicationError):
                if cause.type == payloads.MOVED:
                    raise Moved from None
                known = next((detail for detail in cause.details if isinstance(detail, dict)), None)
                raise Trouble(cause.message, cause.type or "", known) from None
            if isinstance(cause, TemporalTimeout):
                self._late_until = workflow.now() + payloads.STEP_DEADLINE
                raise Trouble(f"{summary}: no answer in time") from None
            if isinstance(cause, CancelledError):  # a person cancelled the run; the activity keeps running
                self._late_until = workflow.now() + payloads.START_TO_CLOSE
            raise Trouble(f"{summary}: {cause or error}") from None

    def observe(self, found: payloads.Admitted) -> None:
        """Records the order as it was read. An edit or a deletion ends a long back-off."""
        before, self.order = self.order, found.order
        self.ref = self.ref.under(found.made_on or self.ref.cluster)
        if before.uid and (before.uid, before.generation) != (self.order.uid, self.order.generation):
            self._stuck_since = None

    async def report(self, outcome: Outcome, note: str = "") -> None:
        """Writes the outcome to the order's status, unless the status is unchanged.

        That decision is replayed. Rewording a note or a text in `conditions` changes the commands of runs that wrote
        the old text, and needs `workflow.patched`.
        """
        retried = any(verdict.trouble for verdict in outcome.verdicts) and self._stays_ready()
        self._verdicts, self._note = outcome.verdicts, note
        self._due_at = min((verdict.until for verdict in outcome.verdicts if verdict.until), default=None)
        if retried:
            return
        patch = conditions.changes(
            self.order.status,
            self.order.generation,
            self.kind.condition_types,
            outcome.verdicts or self.outdated(),
            outcome.fields,
            note,
            workflow.now(),
            conditions.PAUSED if self._paused() else conditions.NOT_ALL_READY,
        )
        if patch is None:
            self.orphaned = None  # an order that has this status already is not new
            return
        report = payloads.Report(
            ref=self.ref, uid=self.order.uid, resource_version=self.order.resource_version, status=patch
        )
        if not await self.step(payloads.REPORT, report, f"report {_headline(outcome.verdicts, note)}"):
            raise Moved
        self.orphaned = None

    def outdated(self) -> tuple[Verdict, ...]:
        """The replacements for conditions whose cause is no longer checked. A report without verdicts writes them."""
        return ()

    def trouble_verdict(self, type_: str, reason: str, trouble: Trouble) -> Outcome:
        """The `…Error` verdict of a failed step. A reconciliation follows after a growing pause.

        A step that is not permitted to clear a transport error has a reason of its own.
        """
        reason = trouble.type if trouble.type == payloads.TRANSPORT_RETRY_FAILED else reason
        text = f"{trouble} (tried again after a pause)"
        pause = self._pause(probed=reason == payloads.OPENBAO)
        verdict = Verdict(type=type_, status=False, reason=reason, message=text, requeue_after=pause, trouble=True)
        return Outcome(verdicts=(verdict,), fields=dict(trouble.known))

    def leave(self, left: Sequence[str]) -> None:
        """Records the remaining obstacles to a deletion."""
        self._left = tuple(left)

    async def hand_over(self, workflow_type: str) -> NoReturn:
        """Continues as new with this workflow type, after all update handlers have finished."""
        if workflow_type != workflow.info().workflow_type:
            self._note = f"The order goes on as {workflow_type}."
        await self._close()
        run_state = RunState(
            verdicts=self._verdicts,
            troubles=self._troubles,
            troubled_since=self._troubled_since,
            late_until=self._late_until,
            grace_until=self._grace_until,
            stuck_since=self._stuck_since,
            orphaned=self.orphaned,
        )
        workflow.continue_as_new(args=[run_state], workflow=workflow_type)

    def finds_served(self, *, begun: bool) -> None:
        """Records that the order is not deleted. A later deletion happens under this run, which tracks its own steps.

        begun  the order is new and had no earlier run
        """
        if not begun:
            self.finds_deleted()
        self._first_run = False

    def finds_deleted(self) -> None:
        """Allows for late writes if this run may follow a terminated or failed one.

        The activities of that run may still be running, and their timeouts are not reported to this run.
        """
        if self._first_run:
            self._late_until = workflow.now() + payloads.START_TO_CLOSE

    async def outlive_late_writes(self) -> None:
        """Waits until no step that timed out, or that was left behind, can still be writing."""
        if workflow.info().attempt > 1 and workflow.patched("a-reborn-teardown-waits"):
            self.finds_deleted()
        if self._late_until is not None and self._late_until > workflow.now():
            # Capped, because the server's clock may have been wrong when the time was set.
            longest = max(payloads.START_TO_CLOSE, payloads.STEP_DEADLINE)
            left = min(self._late_until - workflow.now(), longest)
            await workflow.sleep(left, summary="until no step that timed out, or was left behind, can write")
        self._late_until = None

    # -- inner parts --------------------------------------------------------------------------------------------

    def _fair(self, *, finishes: bool = False) -> Priority:
        """Workers alternate between control planes, and finish a reconciliation before they begin another."""
        key = fairness_key(self.order.plane_key or self.ref.namespace)
        return Priority(priority_key=payloads.FINISHING if finishes else None, fairness_key=key)

    def _patched(self, name: str) -> bool:
        """Like `workflow.patched`, but a run that replayed the old behaviour changes at its next reconciliation."""
        if name in self._patches or workflow.patched(f"{name}-{self._reconciles_begun}"):
            self._patches.add(name)
        return name in self._patches

    def _paused(self) -> bool:
        return bool(self.order.paused) and self._patched("reason-paused")

    def _stays_ready(self) -> bool:
        """True if a failure is not reported yet, because another attempt can end within the order's grace period."""
        if not self.usable or not self._patched("ready-while-retried"):
            return False
        now = workflow.now()
        if self._grace_until is None:
            end = now - self._failed_after + timedelta(seconds=pace.GRACE_SECONDS)
            self._grace_until = min([end, *(verdict.until for verdict in self._verdicts if verdict.until)])
        self._in_grace = now + timedelta(seconds=pace.GRACE_PAUSE) + self._failed_after <= self._grace_until
        if self._in_grace:
            self._troubles = 0
        return self._in_grace

    def _pause(self, *, probed: bool = False) -> float:
        if self._paused_in != self._reconciles_begun:  # failures in one reconciliation count once
            self._paused_in = self._reconciles_begun
            self._troubles += 1
        self._troubled_since = self._troubled_since or workflow.now()
        if self._troubles == 1 or self._stuck_since is None:
            self._stuck_since = workflow.now()
        return pace.pause(self._troubles, _age(self._stuck_since), probed=probed)

    async def _report_trouble(self, trouble: Trouble) -> None:
        """Reports a failure that belongs to no sub-condition on `Ready`, if the order can be written."""
        since = self._troubled_since.strftime("%Y-%m-%dT%H:%M:%SZ") if self._troubled_since else ""
        self._note = f"{trouble} (since {since}; tried again after a pause)"
        if not self.order.uid:
            return
        known = () if self.outdated() else self._verdicts
        try:
            # Earlier verdicts are omitted, because the order may have changed or been replaced since.
            await self.report(Outcome(verdicts=(), fields=dict(trouble.known)), self._note)
        except (Moved, Trouble) as error:
            workflow.logger.info("could not report the failure in the status: %s", error)
        finally:
            self._verdicts = known

    def _result(self) -> str:
        if any(verdict.trouble for verdict in self._verdicts):
            return "error"
        return "ready" if self.describe().ready else "waiting"

    def _measure(self, begun: datetime, result: str) -> None:
        """Records a reconciliation's duration, including the waits for a worker. A replay records nothing."""
        workflow.metric_meter().create_histogram_timedelta(
            "c5c3_pass_duration", "Duration of one reconciliation of an order", "s"
        ).record(workflow.now() - begun, {"kind": self.kind.name, "result": result})

    def _plan(self, pause: float | None) -> None:
        """Sets the requeue delay. None means that the order is not polled."""
        delays = [verdict.requeue_after for verdict in self._verdicts if verdict.requeue_after is not None]
        delays += [pace.FIRST_PAUSE] if self._left else []
        delays += [FROZEN_SECONDS] if self.order.paused else []
        if pause is not None or any(verdict.trouble for verdict in self._verdicts):
            self._requeue_after = min(delays) if pause is None else pause
            return
        delays += [REFRESH_SECONDS] if self.ref.cluster and not self._final() else []
        watched = self.gated or bool(self.order.paused) or self._refreshed
        requested = max(min(delays, default=0), self._repeat_interval())
        self._requeue_after = pace.first_interval(requested, watched=watched) if delays else None

    def _repeat_interval(self) -> float:
        """The least interval of an order whose polls cause reconciliations without progress, otherwise zero."""
        before, self._reasons = self._reasons, _reasons(self._verdicts)
        eager = self._left or any((v.requeue_after or FROZEN_SECONDS) < FROZEN_SECONDS for v in self._verdicts)
        if before != self._reasons or not eager:
            self._stuck_since = None
        elif self._polled:
            self._stuck_since = self._stuck_since or workflow.now()
        return pace.repeat_interval(_age(self._stuck_since))

    async def _wait(self, pause: float | None) -> None:
        self._refreshed = self._polled = False
        if self._signalled:
            return
        if self._requeue_after is None:
            await workflow.wait_condition(lambda: self._signalled)
            return
        blind = pause is not None or any(verdict.trouble for verdict in self._verdicts)
        waits = self.phase == "serving" and not self._final() and not all(verdict.status for verdict in self._verdicts)
        refresh_at = workflow.now() + timedelta(seconds=UNREADY_REFRESH_SECONDS - 1)
        await self._poll(self._requeue_after, UNREADY_REFRESH_SECONDS if waits else None, blind)
        self._refreshed = waits and workflow.now() >= refresh_at
        self._polled = not (blind or self._signalled or self._refreshed)

    def _set_timer(self) -> None:
        """Keeps one durable timer for the nearest date. An unchanged date adds no events to the history."""
        if self._timer is not None:
            date, timer = self._timer
            if date == self._due_at and not timer.done():
                return
            timer.cancel()
        self._timer = (self._due_at, asyncio.create_task(self._wake_at(self._due_at))) if self._due_at else None

    async def _wake_at(self, date: datetime) -> None:
        left = (date - workflow.now()).total_seconds()
        # A worker whose clock is slow returns a date that has passed.
        seconds = min(left, pace.LONGEST_TIMER) if left > 0 else pace.FIRST_PAUSE
        await workflow.sleep(seconds, summary=f"until {date:%Y-%m-%dT%H:%M:%SZ}")
        self._request_reconcile()

    def _final(self) -> bool:
        """True for a refusal without a requeue."""
        return any(not verdict.status and verdict.requeue_after is None for verdict in self._verdicts)

    async def _poll(self, every: float, refresh: float | None, blind: bool) -> None:
        wait = payloads.Wait(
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
            payloads.POLL.name,
            wait,
            start_to_close_timeout=payloads.POLL_START_TO_CLOSE,
            retry_policy=payloads.POLL_RETRY,
            cancellation_type=ActivityCancellationType.TRY_CANCEL,
            summary=_text(wait.words, 180),
            priority=self._fair(),
        )
        wakeup = asyncio.create_task(workflow.wait_condition(lambda: self._signalled))
        await workflow.wait([polling, wakeup], return_when=asyncio.FIRST_COMPLETED)
        for task in (polling, wakeup):
            task.cancel()
        result, _ = await asyncio.gather(polling, wakeup, return_exceptions=True)
        if isinstance(result, ActivityError) and not self._signalled:
            # Polls are retried forever. A permanent failure must not cause a busy loop of reconciliations.
            workflow.logger.warning("polling failed permanently: %s", result.cause or result)
            with contextlib.suppress(asyncio.TimeoutError):
                await workflow.wait_condition(lambda: self._signalled, timeout=every)

    def _should_continue_as_new(self) -> bool:
        length = workflow.info().get_current_history_length()
        if self._reconcile_wanted > self._reconciles_ended and length < 2 * LONG_HISTORY:
            return False  # an accepted update still waits for its reconciliation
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
        return (self._note and not self._left and self._note) or (waits[0] if waits else "Ready")

    def _show(self) -> None:
        """Search attributes (an event only when one changed) and the current details, for people in the UI."""
        ready = self.describe().ready or self._in_grace
        reason = conditions.ALL_READY if ready else conditions.PAUSED if self._paused() else self._unready_reason()
        wanted: Mapping[Any, str] = {
            search.KIND: self.kind.name,
            search.NAMESPACE: self.ref.namespace,
            search.CLUSTER: self.ref.cluster or search.MANAGEMENT,
            search.PLANE: shortened(self.order.plane_key) or "unknown",
            search.READY: "True" if ready else "False",
            search.REASON: reason,
        }
        known = workflow.info().typed_search_attributes
        updates = [key.value_set(value) for key, value in wanted.items() if known.get(key) != value]
        if updates:
            workflow.upsert_search_attributes(updates)
        headline = "Ready" if ready else f"Not Ready: {reason}"
        workflow.set_current_details("\n".join([f"## {headline}", "", *self._details()]))

    def _unready_reason(self) -> str:
        otherwise = conditions.NOT_ALL_READY if self.phase == "serving" else DELETING
        return next((verdict.reason for verdict in self._verdicts if not verdict.status), otherwise)

    def _details(self) -> list[str]:
        lines = [f"`{self.ref.key}` is {self.phase}", ""]
        lines += [f"- **{v.type}** {v.status} `{v.reason}`: {_text(v.message)}" for v in self._verdicts]
        lines += [f"- waits for {_text(each)}" for each in self._left]
        if self._in_grace:
            lines.append(f"- a failed step is being retried. {_text(self._note)}")
        elif self._note:
            lines.append(f"- **Ready** False: {_text(self._note)}")
        if self._requeue_after is None:
            lines.append("- waits for a change")
        else:
            lines.append(f"- next look in {self._requeue_after:g} s, or at once after a change")
        if self._due_at is not None:
            lines.append(f"- next date {self._due_at:%Y-%m-%dT%H:%M:%SZ}")
        return lines


def _text(message: str, limit: int = 500) -> str:
    """One line that the UI's Markdown shows as it is, because messages quote what users have written.

    Escapes do not keep an address from becoming a link, so a line with any markup becomes a code span.
    """
    line = " ".join(shortened(message, limit).replace("`", "'").split())
    return f"`{line}`" if _MARKUP.search(line) else line


def _age(since: datetime | None) -> float:
    return (workflow.now() - since).total_seconds() if since else 0


def _reasons(verdicts: Sequence[Verdict]) -> set[str]:
    return {verdict.reason for verdict in verdicts}


def _headline(verdicts: Sequence[Verdict], note: str) -> str:
    unready = next((verdict for verdict in verdicts if not verdict.status), None)
    return unready.reason if unready else (_text(note, 170) if note else "Ready")
