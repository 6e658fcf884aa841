"""A Temporal dev server, as a fixture."""

from collections.abc import AsyncIterator
from datetime import timedelta

import pytest_asyncio
from temporalio.testing import WorkflowEnvironment

from activities.api.temporal.search import ALL
from deploy.local import stack
from deploy.local.parts.temporal import ONE_PARTITION
from deploy.local.provide import tools

NO_TASK_DELAY = ("--dynamic-config-value=history.transferProcessorMaxPollRPS=1000",)
"""By default the server reads its tasks twenty times a second, which delays each task by up to 50 ms.

The timers keep their default rate. With a faster one, a time skip sometimes ends with an extra attempt of an activity.
"""


def temporal_program() -> str:
    """Temporal's command line, in a version that can skip time."""
    return str(tools.find(stack.home(), "temporal"))


async def dev_server(*options: str) -> WorkflowEnvironment:
    """Starts a Temporal dev server with our search attributes, on a port of its own."""
    return await WorkflowEnvironment.start_local(
        dev_server_existing_path=temporal_program(),
        dev_server_log_level="error",
        dev_server_startup_timeout=timedelta(seconds=60),
        dev_server_extra_args=["--dynamic-config-value", "matching.enableFairness=true", *ONE_PARTITION,
                               *NO_TASK_DELAY, "--disable-config-file", "--disable-config-env", *options],
        search_attributes=ALL,
    )  # fmt: skip


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def temporal_env() -> AsyncIterator[WorkflowEnvironment]:
    async with await dev_server() as env:
        yield env
