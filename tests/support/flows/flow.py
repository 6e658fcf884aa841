"""Drives one order's workflow: signals it, skips time and reads its history."""

from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest
from temporalio.api.enums.v1 import EventType, PendingActivityState
from temporalio.api.history.v1 import HistoryEvent
from temporalio.api.workflow.v1 import PendingActivityInfo
from temporalio.client import WorkflowHandle
from temporalio.common import RetryPolicy, WorkflowIDConflictPolicy
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.service import RPCError
from temporalio.testing import FastForwardInterruptedError, WorkflowEnvironment

from activities.api.orders.identity import CHANGED, RESYNC
from activities.api.steps import payloads
from activities.api.steps.payloads import PollInput
from activities.api.temporal import retries
from activities.api.temporal.replies import Described
from tests.support.flows.world import FakeWorld, Hook
from tests.support.waiting import until
from workflows.schedule import RunState

_CLOCK = (
    EventType.EVENT_TYPE_WORKFLOW_EXECUTION_TIME_SKIPPING_TRANSITIONED,
    EventType.EVENT_TYPE_WORKFLOW_EXECUTION_OPTIONS_UPDATED,
)
_BETWEEN_ATTEMPTS = PendingActivityState.PENDING_ACTIVITY_STATE_SCHEDULED
PATIENCE = 120.0
_RETRY = RetryPolicy(initial_interval=timedelta(milliseconds=100), maximum_interval=timedelta(minutes=5))


class Flow:
    """Uses signal-with-start, like the watcher."""

    def __init__(self, env: WorkflowEnvironment, world: FakeWorld, queue: str) -> None:
        self.env = env
        self.world = world
        self.queue = queue

    @property
    def handle(self) -> WorkflowHandle[Any, Any]:
        """The order's workflow, whichever run it is in."""
        return self.env.client.get_workflow_handle(self.world.ref.workflow_id)

    async def send_signal(self, *, retried: bool = True, run_state: RunState | None = None) -> None:
        """Signals the workflow. A newly started run receives `run_state`, as if it had continued as new."""
        await self.env.client.start_workflow(
            self.world.ref.kind,
            args=[run_state] if run_state else [],
            id=self.world.ref.workflow_id,
            task_queue=self.queue,
            start_signal=CHANGED,
            id_conflict_policy=WorkflowIDConflictPolicy.USE_EXISTING,
            retry_policy=_RETRY if retried else None,
        )

    async def resync(self) -> None:
        await self.handle.signal(RESYNC)

    async def resync_now(self) -> Described:
        answer: Described = await self.handle.execute_update("resync_now", result_type=Described)
        return answer

    async def describe(self) -> Described:
        answer: Described = await self.handle.query("describe", result_type=Described)
        return answer

    async def details(self) -> str:
        """The current details, as the UI asks for them."""
        metadata = await self.handle.query("__temporal_workflow_metadata")
        return str(metadata.current_details)

    async def pass_time(self, **units: float) -> None:
        """Advances this workflow's clock, at most until its last run ends.

        If the time runs out while an activity runs, the server may skip on to the following timer. A test that counts
        polls or reconciliations therefore ends each skip well after the last of them.
        """
        with suppress(FastForwardInterruptedError):
            await self.env.fast_forward(self.handle, timedelta(**units))

    async def outlive_earlier_runs(self) -> None:
        """Skips the time in which a teardown would wait for the steps of an earlier run.

        A first run assumes such steps if it finds the finalizer, as it does in a new world.
        """
        await self.pass_time(seconds=payloads.START_TO_CLOSE.total_seconds())

    async def awaits_late_writes(self) -> bool:
        """True if a teardown is in its initial wait, before any read."""
        events = await self.events()
        types = {event.event_type for event in events}
        tears_down = events[0].workflow_execution_started_event_attributes.workflow_type.name.endswith("Teardown")
        has_read = EventType.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED in types
        return tears_down and EventType.EVENT_TYPE_TIMER_STARTED in types and not has_read

    async def accepted(self, updates: int = 1) -> None:
        """Waits until the current run has accepted this many updates."""
        accepted = EventType.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED

        async def seen() -> bool:
            return sum(event.event_type == accepted for event in await self.events()) >= updates

        await until(seen)

    async def settled(self) -> PendingActivityInfo:
        """Returns the polling activity once it is between two attempts and the run has handled every signal."""
        found: list[PendingActivityInfo] = []

        async def waits() -> bool:
            raw = (await self.handle.describe()).raw_description
            found[:] = [
                each
                for each in raw.pending_activities
                if each.activity_type.name == "settle" and each.attempt > 1 and each.state == _BETWEEN_ATTEMPTS
            ]
            return bool(found) and not raw.HasField("pending_workflow_task")

        await until(waits)
        return found[0]

    async def idle(self, passes: int) -> None:
        """Waits until this many reconciliations have begun and the run only waits for a signal."""

        async def rests() -> bool:
            if self.world.count("admit") < passes:
                return False
            raw = (await self.handle.describe()).raw_description
            return not raw.pending_activities and not raw.HasField("pending_workflow_task")

        await until(rests)

    async def ended(self) -> None:
        async def over() -> bool:
            status = (await self.handle.describe()).status
            return status is not None and status.name == "COMPLETED"

        await until(over)

    async def events(self, run_id: str | None = None) -> list[HistoryEvent]:
        """The history without the events that time skipping adds."""
        handle = self.env.client.get_workflow_handle(self.world.ref.workflow_id, run_id=run_id)
        return [event async for event in handle.fetch_history_events() if event.event_type not in _CLOCK]

    async def runs(self) -> list[list[HistoryEvent]]:
        """The histories of all runs that continued as new into each other up to now, the oldest first."""
        histories: list[list[HistoryEvent]] = []
        run_id: str | None = (await self.handle.describe()).run_id
        while run_id:
            events = await self.events(run_id)
            histories.insert(0, events)
            run_id = events[0].workflow_execution_started_event_attributes.continued_execution_run_id
        return histories

    async def waits(self) -> list[PollInput]:
        """The wait of each poll of the current run, in order."""
        events = await self.events()
        scheduled = [
            event.activity_task_scheduled_event_attributes
            for event in events
            if event.event_type == EventType.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED
        ]
        return [
            pydantic_data_converter.payload_converter.from_payloads(each.input.payloads, [PollInput])[0]
            for each in scheduled
            if each.activity_type.name == "settle"
        ]

    async def stop(self) -> None:
        """Leaves nothing running on the shared server."""
        try:
            await self.handle.terminate()
        except RPCError:
            return  # it has ended, or never began


def let_step_time_out(world: FakeWorld, monkeypatch: pytest.MonkeyPatch) -> Hook:
    """Gives the steps that follow the first `admit` a short timeout and a single attempt.

    The step that stalls calls the returned hook. It restores the timeout, so that no later step has to be fast.
    """
    usual = payloads.START_TO_CLOSE

    async def shorten() -> None:
        if world.count("admit") == 1:
            monkeypatch.setattr(payloads, "START_TO_CLOSE", timedelta(seconds=1))

    async def restore() -> None:
        monkeypatch.setattr(payloads, "START_TO_CLOSE", usual)

    monkeypatch.setattr(retries, "RETRY", retries.ONCE)
    world.hold = {**world.hold, "admit": shorten}
    return restore
