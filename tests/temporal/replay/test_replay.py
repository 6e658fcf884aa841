"""Within a release, every history replays. A run that cannot be replayed fails and restarts."""

import asyncio
from contextlib import ExitStack
from dataclasses import replace
from itertools import pairwise
from unittest import mock

import pytest
from temporalio import workflow
from temporalio.api.enums.v1 import EventType
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.worker import Replayer

from tests.support.flows.flow import Flow
from tests.support.flows.revoke_requests import revoke_run
from tests.support.flows.server import WORKFLOWS, Serve
from tests.support.flows.world import FakeWorld, Stop, waiting
from tests.support.sandbox import sandbox
from tests.support.waiting import until
from tests.temporal.replay import scenarios
from tests.temporal.replay.changed import ChangedKeystoneProject
from tests.temporal.replay.scenarios import SCENARIOS, histories
from worker.cli.explain import runs
from worker.runtime.telemetry.tracing import Tracing
from workflows.keystoneproject.teardown import KeystoneProjectTeardown
from workflows.loop import MANY_SIGNALS

CHANGED = (ChangedKeystoneProject, KeystoneProjectTeardown)


async def replay(history, workflows=WORKFLOWS):
    """Replays as the worker would, except that a mismatch does not fail the workflow.

    With that option the replayer hangs (temporalio 1.35).
    """
    with ExitStack() as changed:
        for each in workflows:
            definition = replace(workflow._Definition.must_from_class(each), failure_exception_types=[])
            changed.enter_context(mock.patch.object(each, "__temporal_workflow_definition", definition))
        replayer = Replayer(
            workflows=workflows,
            workflow_runner=sandbox(),
            data_converter=pydantic_data_converter,
            interceptors=[Tracing()],
        )
        await asyncio.wait_for(replayer.replay_workflow(history), 120)


@pytest.mark.row("T06")
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
async def test_every_run_of_a_scenario_replays_and_is_understood_by_explain(clock_env, scenario):
    for history in await histories(clock_env, scenario):
        await replay(history)
        found = await runs.reconciliations_of(clock_env.client, history.events)
        assert found or "activityTaskScheduled" not in history.to_json()
        assert all(step.at <= after.at for one in found for step, after in pairwise(one.steps))


@pytest.mark.row("T06")
async def test_run_of_revoke_replays(clock_env):
    await replay(await revoke_run(clock_env.client))


@pytest.mark.row("T06")
async def test_scenarios_cover_every_workflow_type(clock_env):
    events = [event for each in SCENARIOS for history in await histories(clock_env, each) for event in history.events]
    types = {event.workflow_execution_started_event_attributes.workflow_type.name for event in events}
    assert types - {""} | {"Lockout"} == {workflow._Definition.must_from_class(each).name for each in WORKFLOWS}
    kinds = {EventType.Name(event.event_type) for event in events}
    for name in ("TIMER_STARTED", "ACTIVITY_TASK_TIMED_OUT", "WORKFLOW_EXECUTION_CONTINUED_AS_NEW",
                 "WORKFLOW_EXECUTION_COMPLETED", "WORKFLOW_EXECUTION_UPDATE_COMPLETED", "ACTIVITY_TASK_FAILED",
                 "ACTIVITY_TASK_CANCEL_REQUESTED"):  # fmt: skip
        assert f"EVENT_TYPE_{name}" in kinds


@pytest.mark.row("T06")
async def test_a_changed_step_order_is_noticed_by_a_replay(clock_env) -> None:
    history, *_ = await histories(clock_env, scenarios.becomes_ready)
    with pytest.raises(workflow.NondeterminismError):
        await replay(history, CHANGED)


async def test_explain_finds_the_reconciliations_in_a_history(clock_env) -> None:
    async def reconciliations(scenario, run=0):
        return await runs.reconciliations_of(clock_env.client, (await histories(clock_env, scenario))[run].events)

    first, *_ = await reconciliations(scenarios.becomes_ready)
    assert "workflow start" in first.causes
    assert first.steps[0].name == "admit"
    every = [step for one in await reconciliations(scenarios.is_frozen_and_troubled) for step in one.steps]
    assert {"admit", "report", "settle"} <= {step.name for step in every}
    assert any(step.failed and step.outcome for step in every), "a step that failed says with what"
    assert any(step.name == "report" and step.outcome == "status written" for step in every)
    assert any("NamespaceNotAssigned" in step.outcome for step in every if step.name == "admit")
    torn = [step for one in await reconciliations(scenarios.is_deleted, 1) for step in one.steps]
    assert torn[0].name == "remove_project"
    assert torn[0].read_uid, "`explain` shows only the run of an order with this UID"
    assert any(step.outcome.startswith("remaining: ") for step in torn)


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
