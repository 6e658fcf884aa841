"""Running orders survive a release: their histories replay, or the run fails and restarts."""

from __future__ import annotations

import asyncio
import json
import re
from unittest import mock

import pytest
from temporalio import workflow
from temporalio.api.enums.v1 import EventType

from tests.support.flows.flow import Flow
from tests.support.flows.replaying import STORED, replay, stored
from tests.support.flows.server import WORKFLOWS, Serve
from tests.support.flows.world import FakeWorld, Stop, waiting
from tests.support.waiting import until
from tests.temporal.replay import record
from tests.temporal.replay.changed import ChangedKeystoneProject
from workflows.declaration.compensations import Compensations
from workflows.keystoneproject.teardown import KeystoneProjectTeardown
from workflows.run.loop import MANY_SIGNALS

CHANGED = (ChangedKeystoneProject, KeystoneProjectTeardown)


@pytest.mark.row("T06")
def test_stored_histories_cover_every_workflow_type_and_scenario() -> None:
    types = {stored(path)[1]["workflowType"]["name"] for path in STORED}
    assert types == {workflow._Definition.must_from_class(each).name for each in WORKFLOWS}
    names = {re.sub(r"-\d+$", "", path.stem) for path in STORED}
    assert names >= {way.__name__.replace("_", "-") for way in record.WAYS}
    kinds = {event["eventType"] for path in STORED for event in json.loads(path.read_text())["events"]}
    for name in ("TIMER_STARTED", "ACTIVITY_TASK_TIMED_OUT", "WORKFLOW_EXECUTION_CONTINUED_AS_NEW",
                 "WORKFLOW_EXECUTION_COMPLETED", "WORKFLOW_EXECUTION_UPDATE_COMPLETED", "ACTIVITY_TASK_FAILED",
                 "ACTIVITY_TASK_CANCEL_REQUESTED"):  # fmt: skip
        assert f"EVENT_TYPE_{name}" in kinds


def test_no_stored_history_contains_host_names_or_local_paths() -> None:
    for path in STORED:
        assert not re.search(r"stackTrace|identity|/home/|/root/|/work/|site-packages|\d+@\w", path.read_text())


@pytest.mark.row("T06")
async def test_a_changed_step_order_is_noticed_by_a_replay() -> None:
    history, _ = stored(record.FOLDER / "becomes-ready-1.json")
    with pytest.raises(workflow.NondeterminismError):
        await replay(history, CHANGED)


async def test_release_with_one_teardown_activity_does_not_mistake_the_first_compensation_for_it() -> None:
    """After a rollback, it would otherwise remove the finalizer although the other compensations have not run."""
    history, _ = stored(record.FOLDER / "compensates-a-database-2.json")
    with (
        mock.patch.object(Compensations, "reconcile", lambda self, _, inputs: self._execute("remove_database", inputs)),
        pytest.raises(workflow.NondeterminismError, match="revoke_database_users"),
    ):
        await replay(history)


async def failure_of(flow: Flow, run_id: str) -> str:
    """How that run failed, once it did."""
    failed: list[str] = []

    async def has_failed() -> bool:
        failed[:] = [
            event.workflow_execution_failed_event_attributes.failure.message
            for event in await flow.events(run_id)
            if event.event_type == EventType.EVENT_TYPE_WORKFLOW_EXECUTION_FAILED
        ]
        return bool(failed)

    await until(has_failed)
    return failed[0]


@pytest.mark.row("T06")
@pytest.mark.parametrize("continued", [False, True], ids=["first run", "continued run"])
async def test_run_that_cannot_be_replayed_fails_and_is_retried_as_a_new_run(serve: Serve, continued: bool) -> None:
    """It restarts by its original retry policy, which must survive continue-as-new."""
    world = FakeWorld(f"incompatible-{continued}".lower())
    world.find = waiting("it", requeue_after=600)
    async with serve(world) as flow:
        if continued:
            world.hold = {"provision_project": (stop := Stop())}
        await flow.send_signal()
        if continued:
            await stop.reached()
            await asyncio.gather(*(flow.send_signal() for _ in range(MANY_SIGNALS + 1)))
            stop.go_on()
            await until(lambda: world.count("admit") >= 2)
        await flow.settled()
        broken = (await flow.handle.describe()).run_id
        assert len(await flow.runs()) == 1 + continued
    world.hold = {}
    async with serve(world, workflows=CHANGED, after=flow) as flow:
        world.find = world.provisioned()
        await flow.send_signal()
        assert (await failure_of(flow, broken)).startswith("[TMPRL1100] Nondeterminism")
        await until(lambda: world.condition("Ready")["status"] == "True")
        described = await flow.handle.describe()
        assert described.run_id != broken
        assert described.status is not None
        assert described.status.name == "RUNNING"
        started = (await flow.events())[0].workflow_execution_started_event_attributes
        assert started.attempt == 2
        assert world.calls[-4:] == ["examine", "admit", "provision_project", "report"]


@pytest.mark.row("T06")
async def test_next_signal_starts_a_new_run_if_the_failed_run_has_no_retry_policy(serve: Serve) -> None:
    world = FakeWorld("incompatible-unretried")
    world.find = waiting("it", requeue_after=600)
    async with serve(world) as flow:
        await flow.send_signal(retried=False)
        await flow.settled()
        broken = (await flow.handle.describe()).run_id
    async with serve(world, workflows=CHANGED, after=flow) as flow:
        world.find = world.provisioned()
        await flow.send_signal()
        assert (await failure_of(flow, broken)).startswith("[TMPRL1100] Nondeterminism")
        assert (await flow.handle.describe()).run_id == broken
        await flow.send_signal()
        await until(lambda: world.condition("Ready")["status"] == "True")
        assert (await flow.handle.describe()).run_id != broken


@pytest.mark.row("T06")
@pytest.mark.parametrize("each", WORKFLOWS)
def test_every_workflow_fails_on_a_nondeterminism_error(each: type) -> None:
    """Otherwise the workflow task would be retried forever and the order would stall."""
    assert workflow._Definition.must_from_class(each).failure_exception_types == [workflow.NondeterminismError]
