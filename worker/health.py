"""/healthz, /readyz and /metrics of the worker, on one port.

The worker is ready only if Temporal lists it as a recent poller of both workflow and activity tasks. A live process or
an open connection is not enough.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from aiohttp import web
from opentelemetry import metrics
from temporalio.api.enums.v1 import DescribeTaskQueueMode, TaskQueueType
from temporalio.api.taskqueue.v1 import PollerInfo, TaskQueue, TaskQueueVersionSelection
from temporalio.api.workflowservice.v1 import DescribeTaskQueueRequest
from temporalio.service import RPCError
from temporalio.worker import Worker

from worker.runtime import health_server
from worker.runtime.health_server import Metrics

RECENT = timedelta(seconds=130)
"""How old the last poll may be. A poll lasts up to a minute, and two of them may go unrecorded."""
_KEPT_SECONDS = 5.0
_ANSWER_SECONDS = 4.5
"""The kubelet's probe waits 5 s."""
_QUEUES = {
    "workflow": TaskQueueType.TASK_QUEUE_TYPE_WORKFLOW,
    "activity": TaskQueueType.TASK_QUEUE_TYPE_ACTIVITY,
}

_polling = metrics.get_meter("c5c3.worker").create_gauge(
    "c5c3_worker_polling", description="Whether Temporal has recently seen this worker poll"
)

Why = Callable[[], Awaitable[str]]
"""Why the program is not ready; empty when it is."""


class PollerCheck:
    """Asks Temporal whether it has seen this worker poll lately. The answer is cached for a few seconds."""

    def __init__(self, worker: Worker, identity: str) -> None:
        self._worker = worker
        self._identity = identity
        self._answer = "not checked yet"
        self._until = 0.0

    async def why_not_ready(self) -> str:
        if not self._worker.is_running or self._worker.is_shutdown:
            return "the worker is not running"
        if time.monotonic() >= self._until:
            self._answer = await self._check_pollers()
            self._until = time.monotonic() + _KEPT_SECONDS
        return self._answer

    async def _check_pollers(self) -> str:
        questions = (self._check_queue_pollers(queue_type, queue) for queue_type, queue in _QUEUES.items())
        try:
            # Add an overall timeout, because the RPC timeout does not cover connecting, which hangs if packets are
            # dropped.
            answers = await asyncio.wait_for(asyncio.gather(*questions), _ANSWER_SECONDS)
        except TimeoutError:
            return f"cannot list the task queue's pollers in Temporal: no response within {_ANSWER_SECONDS} s"
        return next((why for why in answers if why), "")

    async def _check_queue_pollers(self, queue_type: str, queue: TaskQueueType.ValueType) -> str:
        # Get the client from the worker each time, because it is replaced when the TLS files are rotated.
        client = self._worker.client
        request = DescribeTaskQueueRequest(
            namespace=client.namespace,
            task_queue=TaskQueue(name=self._worker.task_queue),
            task_queue_type=queue,
        )
        try:
            answer = await client.workflow_service.describe_task_queue(request, timeout=timedelta(seconds=3))
        except RPCError as error:
            return f"cannot list the task queue's pollers in Temporal: {error.message}"
        if self._is_listed_in(answer.pollers):
            return ""
        # The first response covers only one partition of the task queue. Enhanced mode covers all, but is deprecated,
        # so it is only the fallback.
        request = DescribeTaskQueueRequest(
            namespace=client.namespace,
            task_queue=request.task_queue,
            api_mode=DescribeTaskQueueMode.DESCRIBE_TASK_QUEUE_MODE_ENHANCED,
            versions=TaskQueueVersionSelection(unversioned=True, all_active=True),
            task_queue_types=[queue],
            report_pollers=True,
        )
        with suppress(RPCError):
            answer = await client.workflow_service.describe_task_queue(request, timeout=timedelta(seconds=1.5))
            if any(self._is_listed_in(version.types_info[queue].pollers) for version in answer.versions_info.values()):
                return ""
        return f"Temporal has not seen this worker poll for {queue_type} tasks on {self._worker.task_queue} recently"

    def _is_listed_in(self, pollers: Iterable[PollerInfo]) -> bool:
        oldest = datetime.now(UTC) - RECENT
        return any(
            poller.identity == self._identity and poller.last_access_time.ToDatetime(UTC) >= oldest
            for poller in pollers
        )


async def serve(
    bind: tuple[str | None, int], why_not_ready: Why, metrics: Metrics, why_not_polling: Why | None = None
) -> web.AppRunner:
    """Starts serving /healthz, /readyz and /metrics. Raises OSError if the address cannot be bound.

    A scrape runs the readiness check too, so the polling gauge does not depend on probes.

    why_not_polling  the check for that gauge, if `why_not_ready` covers the watcher too, as in `c5c3-orders run`
    """

    async def readyz(_: web.Request) -> web.Response:
        why = await why_not_ready()
        return web.Response(text=f"{why or 'ready'}\n", status=503 if why else 200)

    async def measured() -> bytes:
        check = why_not_polling or why_not_ready
        _polling.set(0 if await check() else 1)
        return await metrics()

    return await health_server.serve(bind, readyz, measured)
