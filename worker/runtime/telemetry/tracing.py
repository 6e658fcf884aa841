"""Tracing across Temporal: one trace covers a signal, the steps that it caused, and their requests.

Each step opens its span in the worker with the signal as remote parent, so no span outlives a step. The workflow only
forwards a header (see `tracing_workflow`).
"""

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.sdk.trace import Span, SpanProcessor
from opentelemetry.trace import Link, SpanKind, Status, StatusCode
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from temporalio import activity, client, worker
from temporalio.api.common.v1 import Payload
from temporalio.converter import PayloadConverter
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from activities.api.orders.identity import OrderRef
from worker.runtime.telemetry.tracing_workflow import HEADER, WorkflowTracing

ORDER = "c5c3.order"
"""The attribute by which all spans of an order are found. Its value is the workflow id."""

_SAME_RECONCILIATION = timedelta(seconds=60)
_propagator = TraceContextTextMapPropagator()
_tracer = trace.get_tracer("c5c3.steps")


class Tracing(client.Interceptor, worker.Interceptor):
    """The tracing interceptor. Pass it only to the client, because Temporal uses it for that client's worker too."""

    def intercept_client(self, next: client.OutboundInterceptor) -> client.OutboundInterceptor:
        return _ClientInterceptor(next)

    def intercept_activity(self, next: worker.ActivityInboundInterceptor) -> worker.ActivityInboundInterceptor:
        return _ActivityInterceptor(next)

    def workflow_interceptor_class(self, input: worker.WorkflowInterceptorClassInput) -> type[WorkflowTracing]:
        return WorkflowTracing


class OrderAttribute(SpanProcessor):
    """Names the order in each span that begins within one of its steps."""

    def on_start(self, span: Span, parent_context: Context | None = None) -> None:
        if activity.in_activity() and (workflow_id := activity.info().workflow_id):
            span.set_attribute(ORDER, workflow_id)


class _ClientInterceptor(client.OutboundInterceptor):
    """Sends the current span, if any, with every start, signal and update."""

    async def start_workflow(self, input: client.StartWorkflowInput) -> client.WorkflowHandle[Any, Any]:
        input.headers = _with_current_span(input.headers)
        return await super().start_workflow(input)

    async def signal_workflow(self, input: client.SignalWorkflowInput) -> None:
        input.headers = _with_current_span(input.headers)
        await super().signal_workflow(input)

    async def start_workflow_update(self, input: client.StartWorkflowUpdateInput) -> client.WorkflowUpdateHandle[Any]:
        input.headers = _with_current_span(input.headers)
        return await super().start_workflow_update(input)


class _ActivityInterceptor(worker.ActivityInboundInterceptor):
    async def execute_activity(self, input: worker.ExecuteActivityInput) -> Any:
        info = activity.info()
        context, links = _parent_and_links(info, _trace_context(input.headers))
        with _tracer.start_as_current_span(
            info.activity_type,
            context=context,
            links=links,
            kind=SpanKind.CONSUMER,
            attributes=_span_attributes(info),
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            try:
                return await super().execute_activity(input)
            except Exception as error:
                if not _is_benign(error):
                    span.set_status(Status(StatusCode.ERROR, f"{type(error).__name__}: {error}"))
                raise


def _with_current_span(headers: Mapping[str, Payload]) -> Mapping[str, Payload]:
    carrier: dict[str, str] = {}
    _propagator.inject(carrier)
    value = carrier.get("traceparent")
    return {**headers, HEADER: PayloadConverter.default.to_payload(value)} if value else headers


def _trace_context(headers: Mapping[str, Payload]) -> Context:
    """Returns the trace context in an activity's headers, which is that of the signal that caused the activity.

    If the header is missing or invalid, the context is empty, and the activity's span becomes a root span.
    """
    payload = headers.get(HEADER)
    try:
        value = PayloadConverter.default.from_payload(payload, str) if payload else None
    except Exception:
        value = None
    return _propagator.extract({"traceparent": value}, Context()) if value else Context()


def _parent_and_links(info: activity.Info, trigger: Context) -> tuple[Context, list[Link]]:
    """Returns the parent and the links for an activity's span. `trigger` is the context of the causing signal.

    The signal is the parent. An attempt that starts much later, such as a poll, has no parent and only links to it.
    """
    if datetime.now(UTC) - info.scheduled_time < _SAME_RECONCILIATION:
        return trigger, []
    span = trace.get_current_span(trigger).get_span_context()
    links = [Link(span)] if span.is_valid else []
    return Context(), links


def _span_attributes(info: activity.Info) -> dict[str, str | int]:
    attributes: dict[str, str | int] = {"attempt": info.attempt}
    if info.workflow_id and info.workflow_run_id:
        attributes |= {"workflow_id": info.workflow_id, "run_id": info.workflow_run_id}
        # Parsing fails if the workflow does not belong to an order. The span then gets only the IDs.
        with suppress(ValueError):
            attributes |= OrderRef.parse(info.workflow_id).model_dump(exclude={"made_on"})
    return attributes


def _is_benign(error: Exception) -> bool:
    return isinstance(error, ApplicationError) and error.category is ApplicationErrorCategory.BENIGN
