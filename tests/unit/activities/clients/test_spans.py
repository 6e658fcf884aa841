"""Which requests get a span, and which spans are errors."""

import time
from contextlib import suppress
from unittest.mock import Mock

import pytest
import requests
from aiohttp import ServerDisconnectedError, web
from opentelemetry import trace
from temporalio.testing import ActivityEnvironment

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.planes.openbao import TAKEN
from activities.clients.errors import StepError
from activities.clients.openbao.sessions import OpenBao
from activities.clients.telemetry import request_span
from tests.support.fakes import scripted_apiserver, scripted_openbao
from tests.support.fakes.scripted_openbao import NAME, ROLE


async def spans_of_a_step(told, request):
    async def step():
        with trace.get_tracer("test").start_as_current_span("step"), suppress(StepError):
            await request()

    environment = ActivityEnvironment()
    await environment.run(step)
    spans = told.exporter.get_finished_spans()
    assert {span.attributes["c5c3.order"] for span in spans} == {environment.info.workflow_id}
    return {span.name: span for span in spans}


@pytest.mark.parametrize(("status", "is_ok"), [(404, True), (409, True), (403, False), (500, False)])
async def test_absent_or_changed_object_is_no_error(told, status, is_ok):
    async with scripted_apiserver.serving() as (server, cluster):
        server.lists.append(web.json_response({"kind": "Status", "code": status}, status=status))
        spans = await spans_of_a_step(told, lambda: cluster.list(KEYSTONE_PROJECT))
    request = spans["GET keystoneprojects"]
    assert (request.attributes["http.response.status_code"], request.status.is_ok) == (status, is_ok)
    assert request.attributes.get("error.type") == (None if is_ok else str(status))
    assert (request.kind, request.attributes["http.request.method"]) == (trace.SpanKind.CLIENT, "GET")
    host, port = request.attributes["server.address"], request.attributes["server.port"]
    assert f"//{host}:{port}/apis/" in request.attributes["url.full"]


def test_span_of_a_failed_connection_has_the_error_type_and_no_password(told):
    tracer = trace.get_tracer("test")
    url = "https://me:s3cret@bao.example.org/v1/sys"
    with suppress(TimeoutError), tracer.start_as_current_span("step"), request_span(tracer, "GET", "sys", url, {}):
        raise TimeoutError
    attributes = told.exporter.get_finished_spans()[0].attributes
    assert attributes["url.full"] == "https://bao.example.org/v1/sys"
    assert (attributes["server.port"], attributes["error.type"]) == (443, "TimeoutError")


async def test_request_outside_a_step_starts_no_trace(told):
    async with scripted_apiserver.serving() as (_, cluster):
        await cluster.list(KEYSTONE_PROJECT)
    assert not told.exporter.get_finished_spans()


@pytest.mark.parametrize(
    ("status", "text", "is_ok"),
    [(404, "", True), (500, f"Error {TAKEN}: taken", True), (500, "Error 1045: denied", False), (503, "sealed", False)],
)
async def test_only_a_failure_of_openbao_is_an_error(told, tmp_path, status, text, is_ok):
    async def read_role():
        async with OpenBao(tmp_path / "token").session(
            server.bao, server.pair, lambda: time.monotonic() + 60
        ) as session:
            await session.read_role(NAME)

    (tmp_path / "token").write_text("a.b.c")
    with scripted_openbao.serving(tmp_path) as server:
        server.answer(f"GET {ROLE}", status, {"errors": [text]})
        spans = await spans_of_a_step(told, read_role)
    assert spans["GET database"].status.is_ok == is_ok
    assert spans["GET database"].attributes.get("error.type") == (None if is_ok else str(status))


@pytest.mark.parametrize("error", [TimeoutError, ServerDisconnectedError])
async def test_span_names_the_cause_of_an_api_servers_missing_response(told, monkeypatch, error):
    async with scripted_apiserver.serving() as (_, cluster):
        monkeypatch.setattr(cluster.connection, "_exchange", Mock(side_effect=error()))
        spans = await spans_of_a_step(told, lambda: cluster.list(KEYSTONE_PROJECT))
    assert spans["GET keystoneprojects"].attributes["error.type"] == error.__name__


@pytest.mark.parametrize("error", [TimeoutError, ConnectionResetError])
async def test_span_names_the_cause_of_openbaos_missing_response(told, monkeypatch, tmp_path, error):
    async def read_role():
        async with OpenBao(tmp_path / "token").session(
            server.bao, server.pair, lambda: time.monotonic() + 60
        ) as session:
            await session.read_role(NAME)

    (tmp_path / "token").write_text("a.b.c")
    monkeypatch.setattr(requests.Session, "send", Mock(side_effect=requests.ConnectionError(error())))
    with scripted_openbao.serving(tmp_path) as server:
        spans = await spans_of_a_step(told, read_role)
    assert spans["POST auth"].attributes["error.type"] == error.__name__
