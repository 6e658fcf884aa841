"""The traces that worker and watcher send to a collector."""

import time

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Status

from tests.support.stack.databases import sealed
from tests.support.stack.kinds import orders_of_every_kind
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique, until

pytestmark = pytest.mark.timeout(900)


def spans_since(stage, began):
    requests = map(ExportTraceServiceRequest.FromString, list(stage.traces))
    scopes = (scope for request in requests for resource in request.resource_spans for scope in resource.scope_spans)
    return [span for scope in scopes for span in scope.spans if span.start_time_unix_nano > began]


def text_of(span, key):
    return next((each.value.string_value for each in span.attributes if each.key == key), "")


def errors_of(spans, orders):
    ids = {order.workflow_id for order in orders}
    failed = [span for span in spans if span.status.code == Status.STATUS_CODE_ERROR]
    return [(span.name, span.status.message) for span in failed if text_of(span, "c5c3.order") in ids]


async def test_life_of_healthy_orders_has_no_error_and_each_span_names_its_order(real_stack, tmp_path):
    began = time.time_ns()
    async with orders_of_every_kind(real_stack) as orders:
        for kind in ("KeystoneUser", "KeystoneApplicationCredential"):
            order = next(order for order in orders if order.body["kind"] == kind)
            await Shell(real_stack, tmp_path).run(f"c5c3-orders rotate --now {order.workflow_id}")

    def has_every_teardown(spans):
        released = {text_of(span, "workflow_id") for span in spans if span.name == "release"}
        return all(order.workflow_id in released for order in orders if order.body["kind"] != "CredentialRotation")

    spans = await until(lambda: spans_since(real_stack, began), has_every_teardown, pause=1)
    assert {span.name for span in spans if not text_of(span, "c5c3.order")} == set()
    assert errors_of(spans, orders) == []
    requests = [span for span in spans if text_of(span, "k8s.kind") or text_of(span, "openbao.path")]
    assert requests
    assert all(span.parent_span_id for span in requests)


async def test_request_to_a_sealed_openbao_is_an_error(real_stack, ground):
    began = time.time_ns()
    order = ground.database(unique("sealed"), policy="Delete")
    async with sealed(real_stack):
        await order.place()
        errors = await until(
            lambda: dict(errors_of(spans_since(real_stack, began), [order])),
            lambda found: "POST auth" in found,
            pause=1,
        )
    assert "sealed" in errors["POST auth"]
