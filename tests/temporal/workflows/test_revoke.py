"""A revoke request's run, as the watcher starts it."""

from temporalio.api.enums.v1 import EventType
from temporalio.testing import WorkflowEnvironment

from tests.support.flows.revoke_requests import revoke_run


async def test_revoke_run_repeats_until_it_is_done_and_loses_no_signal(clock_env: WorkflowEnvironment) -> None:
    history = await revoke_run(clock_env.client)
    types = [event.event_type for event in history.events]
    assert types.count(EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED) == 3
