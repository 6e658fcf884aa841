"""The workflow side of tracing: forwards the latest trigger's trace header to the steps.

It creates no span, because a workflow's span would stay open for months. It imports only temporalio and the standard
library, because it is replayed and the tests run it in the sandbox.
"""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, NoReturn

from temporalio import workflow
from temporalio.api.common.v1 import Payload
from temporalio.worker import (
    ContinueAsNewInput,
    ExecuteWorkflowInput,
    HandleSignalInput,
    HandleUpdateInput,
    StartActivityInput,
    StartLocalActivityInput,
    WorkflowInboundInterceptor,
    WorkflowOutboundInterceptor,
)

HEADER = "traceparent"
"""The Temporal header with the sender's W3C trace context, as a JSON string."""

_SAME_RECONCILIATION = timedelta(seconds=60)
"""A step that starts later than this is attributed to polling instead of the signal."""


class WorkflowTracing(WorkflowInboundInterceptor):
    """Keeps the header of the latest start, signal or update for the steps."""

    def __init__(self, next: WorkflowInboundInterceptor) -> None:
        super().__init__(next)
        self.trigger: Payload | None = None
        self._triggered = False
        self._received_at: datetime | None = None

    def init(self, outbound: WorkflowOutboundInterceptor) -> None:
        super().init(_OutboundInterceptor(outbound, self))

    async def execute_workflow(self, input: ExecuteWorkflowInput) -> Any:
        # Use the trace header of the workflow start only if no signal was handled before it, because a signal's header
        # is newer.
        if not self._triggered:
            self._store_trace_header(input.headers)
        return await super().execute_workflow(input)

    async def handle_signal(self, input: HandleSignalInput) -> None:
        self._store_trace_header(input.headers)
        await super().handle_signal(input)

    async def handle_update_handler(self, input: HandleUpdateInput) -> Any:
        self._store_trace_header(input.headers)
        return await super().handle_update_handler(input)

    def _store_trace_header(self, headers: Mapping[str, Payload]) -> None:
        """Keeps the trace header. A signal without one, such as the command line's, ends the previous trace."""
        self.trigger = headers.get(HEADER)
        self._triggered = True
        self._received_at = workflow.now()

    def step_header(self) -> Payload:
        """Returns the trace header for a step that starts now.

        That is the header of the last start, signal or update. If that is old or missing, a new trace id is made up,
        which is the same in a replay. Such a trace has no root span, and only groups the steps.
        """
        now = workflow.now()
        if self.trigger is None or self._received_at is None or now - self._received_at > _SAME_RECONCILIATION:
            traceparent = f"00-{workflow.uuid4().hex}-{workflow.uuid4().hex[:16]}-01"
            self.trigger = workflow.payload_converter().to_payload(traceparent)
            self._received_at = now
        return self.trigger


class _OutboundInterceptor(WorkflowOutboundInterceptor):
    def __init__(self, next: WorkflowOutboundInterceptor, inbound: WorkflowTracing) -> None:
        super().__init__(next)
        self._inbound = inbound

    def start_activity(self, input: StartActivityInput) -> workflow.ActivityHandle[Any]:
        input.headers = {**input.headers, HEADER: self._inbound.step_header()}
        return super().start_activity(input)

    def start_local_activity(self, input: StartLocalActivityInput) -> workflow.ActivityHandle[Any]:
        input.headers = {**input.headers, HEADER: self._inbound.step_header()}
        return super().start_local_activity(input)

    def continue_as_new(self, input: ContinueAsNewInput) -> NoReturn:
        """Continues the trace in the next run's first reconciliation."""
        input.headers = {**input.headers, HEADER: self._inbound.step_header()}
        super().continue_as_new(input)
