"""Terminates a run that another build of the worker has begun, instead of replaying it.

A run lasts one release, so workflow code can change without patches. After an upgrade, the watcher replaces every run,
but a timer or a finished activity can bring an old run to a new worker first. A replay could then misread the history,
or fail and raise an alert. The watcher restarts a terminated run within seconds, and all state is in the cluster.
Only a `resync` signal that the run has not handled would be lost, so it is passed on.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from itertools import takewhile
from typing import Any

from temporalio import workflow
from temporalio.api.enums.v1 import EventType
from temporalio.client import Client, WorkflowHandle
from temporalio.service import RPCError
from temporalio.worker import (
    ExecuteWorkflowInput,
    Interceptor,
    WorkflowInboundInterceptor,
    WorkflowInterceptorClassInput,
)

from activities.revoke import contract

_TERMINATE_SECONDS = 1.5
"""How long a workflow task waits for the termination. The SDK fails a task that blocks for two seconds."""
_RESTART_SECONDS = 120
_RESYNC = "resync"
_TASK_COMPLETED = EventType.EVENT_TYPE_WORKFLOW_TASK_COMPLETED

_log = logging.getLogger("worker")


class OutdatedRuns(Interceptor):
    """`client` returns the worker's current client."""

    def __init__(self, build_id: str, client: Callable[[], Client]) -> None:
        self._build_id = build_id
        self._client = client
        self._loop = asyncio.get_running_loop()
        self._tasks: set[asyncio.Task[None]] = set()

    def workflow_interceptor_class(self, input: WorkflowInterceptorClassInput) -> type[WorkflowInboundInterceptor]:
        outdated_runs = self

        class Check(WorkflowInboundInterceptor):
            async def execute_workflow(self, input: ExecuteWorkflowInput) -> Any:
                # Nobody would restart the teardown of a vanished order. If its replay fails, Temporal retries the run.
                is_restartable = not any(getattr(state, "orphaned", None) for state in input.args)
                if is_restartable and outdated_runs.terminate_if_outdated(workflow.info()):
                    # Issue no command, so that the run fails and restarts if the termination has not succeeded.
                    await workflow.wait_condition(lambda: False)
                return await super().execute_workflow(input)

        return Check

    def terminate_if_outdated(self, info: workflow.Info) -> bool:
        """Returns True if another build has completed the run's first task. Call it in that task's replay."""
        version = info.get_current_deployment_version()
        began_on = version.build_id if version else ""
        if not workflow.unsafe.is_replaying() or began_on in ("", self._build_id):
            return False
        if info.workflow_type == contract.WORKFLOW:
            # A revoke request's run ends by itself within minutes, and terminating it would delay a revocation.
            return False
        # Block the task's thread, because the run would fail as soon as this task is answered.
        terminating = asyncio.run_coroutine_threadsafe(self._terminate(info, began_on), self._loop)
        with suppress(TimeoutError):
            terminating.result(_TERMINATE_SECONDS)
        return True

    async def _terminate(self, info: workflow.Info, began_on: str) -> None:
        handle = self._client().get_workflow_handle(info.workflow_id, run_id=info.run_id)
        try:
            await handle.terminate(reason=f"it began on build {began_on}, and is restarted on {self._build_id}")
        except RPCError as error:
            _log.debug("did not terminate the outdated run of %s: %s", info.workflow_id, error.message)
            return
        self._tasks.add(task := asyncio.create_task(self._pass_on_resync(handle)))
        task.add_done_callback(self._tasks.discard)

    async def _pass_on_resync(self, terminated: WorkflowHandle[Any, Any]) -> None:
        with suppress(RPCError):
            events = (await terminated.fetch_history()).events
            unhandled = takewhile(lambda event: event.event_type != _TASK_COMPLETED, reversed(events))
            if not any(
                event.workflow_execution_signaled_event_attributes.signal_name == _RESYNC for event in unhandled
            ):
                return
            for _ in range(_RESTART_SECONDS):
                # The signal fails until the watcher has started the next run.
                with suppress(RPCError):
                    await self._client().get_workflow_handle(terminated.id).signal(_RESYNC)
                    return
                await asyncio.sleep(1)
