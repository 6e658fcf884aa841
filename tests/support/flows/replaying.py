"""Loads and replays the stored workflow histories."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any
from unittest import mock

from temporalio import workflow
from temporalio.client import WorkflowHistory
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.worker import Replayer

from tests.support.flows.server import WORKFLOWS
from tests.support.sandbox import sandbox
from tests.temporal.replay import record
from worker.runtime.telemetry.tracing import Tracing

STORED = sorted(record.FOLDER.glob("*.json"))


async def replay(history: WorkflowHistory, workflows: Sequence[type] = WORKFLOWS) -> None:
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


@cache
def stored(path: Path) -> tuple[WorkflowHistory, dict[str, Any]]:
    text = path.read_text()
    started = json.loads(text)["events"][0]["workflowExecutionStartedEventAttributes"]
    return WorkflowHistory.from_json(started["workflowId"], text), started
