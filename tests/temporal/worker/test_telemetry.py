"""Metric names and labels, log fields, and span export, which must never block."""

import asyncio
import io
import json
import logging
import socket
import subprocess
import sys
import threading
import uuid
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from opentelemetry import trace
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.sdk.resources import Resource
from prometheus_client.parser import text_string_to_metric_families
from temporalio import activity
from temporalio.exceptions import ApplicationError
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.testing import ActivityEnvironment, WorkflowEnvironment

from tests import ROOT
from tests.support.telemetry import Told
from tests.support.worker.program import free_port
from tests.support.worker.settings import settings_for
from worker.runtime.release import version
from worker.runtime.telemetry import providers, spans
from worker.runtime.telemetry.providers import CoreMetrics
from worker.runtime.temporal import connect


@pytest.fixture
def lines() -> io.StringIO:
    return io.StringIO()


@pytest.fixture
def log(lines: io.StringIO) -> logging.Logger:
    """A logger that writes as the programs do, into `lines`."""
    logger = logging.getLogger(f"test.{uuid.uuid4().hex}")
    logger.addHandler(providers.json_handler(lines))
    logger.propagate = False
    logger.setLevel("INFO")
    return logger


def test_log_line_outside_a_step_has_time_level_logger_message_and_extras(
    log: logging.Logger, lines: io.StringIO
) -> None:
    log.info("rung %s", "a/b", extra={"order": "KeystoneProject:a/b"})
    said = json.loads(lines.getvalue())
    assert said.pop("time").endswith("Z")
    assert said == {"level": "INFO", "logger": log.name, "message": "rung a/b", "order": "KeystoneProject:a/b"}


def test_exception_is_logged_as_one_json_line(log: logging.Logger, lines: io.StringIO) -> None:
    try:
        raise ValueError("broken")
    except ValueError:
        log.exception("it failed")
    assert len(lines.getvalue().splitlines()) == 1
    assert "ValueError: broken" in json.loads(lines.getvalue())["exc_info"]


async def test_log_line_within_a_step_has_workflow_activity_and_trace_ids(
    log: logging.Logger, lines: io.StringIO, told: Told
) -> None:
    @activity.defn
    async def touch() -> None:
        with trace.get_tracer("test").start_as_current_span("touch"):
            log.info("created the project", extra={"project": "p1"})

    await ActivityEnvironment().run(touch)
    said = json.loads(lines.getvalue())
    info = ActivityEnvironment.default_info()
    assert said["workflow_id"] == info.workflow_id
    assert said["run_id"] == info.workflow_run_id
    assert (said["activity"], said["attempt"], said["project"]) == (info.activity_type, 1, "p1")
    (span,) = told.exporter.get_finished_spans()
    assert span.context
    assert (said["trace_id"], said["span_id"]) == (f"{span.context.trace_id:032x}", f"{span.context.span_id:016x}")


async def test_expected_step_error_is_logged_without_a_stack_trace(log: logging.Logger, lines: io.StringIO) -> None:
    @activity.defn
    async def touch() -> None:
        for error in (ApplicationError("reading it: 503", type="ServiceUnavailable"), KeyError("a defect")):
            try:
                raise error
            except Exception:
                log.warning("Completing activity as failed", exc_info=True)

    await ActivityEnvironment().run(touch)
    refused, defect = (json.loads(line) for line in lines.getvalue().splitlines())
    assert refused["message"] == "the step failed (ServiceUnavailable): reading it: 503"
    assert "exc_info" not in refused
    assert refused["order"] == refused["workflow_id"] == ActivityEnvironment.default_info().workflow_id
    assert "KeyError" in defect["exc_info"]


COMPLAINS = """
import logging, threading
from temporalio.runtime import MetricBuffer
from worker.runtime.telemetry import providers as telemetry
telemetry.log_as_json("info")
forwarded = threading.Semaphore(0)
logging.getLogger("temporal").addFilter(lambda _: forwarded.release() or True)
runtime = telemetry.temporal_runtime(MetricBuffer(10))
calls = runtime.metric_meter.create_counter("calls")
for _ in range(20):
    calls.add(1)
for _ in range(10):
    assert forwarded.acquire(timeout=60)
"""


async def test_repeated_warnings_of_temporals_core_become_one_json_line() -> None:
    """Provokes ten warnings about a full buffer.

    It needs its own process, because the first runtime sets the log target.
    """
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", COMPLAINS, cwd=ROOT, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    output, _ = await process.communicate()
    (line,) = output.decode().splitlines()
    said = json.loads(line)
    assert said["logger"].startswith("temporal-sdk_core")
    assert "buffer is full" in said["message"]
    assert said.keys() == {"time", "level", "logger", "message"}


REPEATS_THE_TOKEN = r"""
import socket, threading, requests
from worker.runtime.telemetry import providers as telemetry
telemetry.log_as_json("debug")
server = socket.create_server(("127.0.0.1", 0))
def respond():
    client, _ = server.accept()
    client.recv(4096)
    client.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nSECRET is not a header\r\n\r\n")
threading.Thread(target=respond).start()
session = requests.Session()
session.trust_env = False
print(session.get(f"http://127.0.0.1:{server.getsockname()[1]}").status_code)
"""


def test_malformed_header_is_not_logged_because_it_may_repeat_a_token() -> None:
    output = subprocess.check_output([sys.executable, "-c", REPEATS_THE_TOKEN], cwd=ROOT, stderr=subprocess.STDOUT)
    assert output == b"200\n"


async def test_temporals_metrics_are_served_with_ours_and_in_seconds(
    temporal_env: WorkflowEnvironment, told: Told
) -> None:
    await connect(settings_for(temporal_env), identity="metrics", runtime=told.telemetry.runtime)
    families = {family.name: family for family in text_string_to_metric_families(told.text())}
    samples = families["temporal_request_latency_seconds"].samples
    assert {s.labels["le"] for s in samples if s.name.endswith("_bucket")} >= {"0.005", "0.1", "10", "300", "+Inf"}
    assert "temporal_request" in families
    assert "target_info" not in told.text()
    assert "otel_scope" not in told.text()


def test_core_metrics_keep_each_value_under_its_own_labels() -> None:
    core = CoreMetrics()
    runtime = Runtime(telemetry=TelemetryConfig(metrics=core.config))  # serves while it is referenced
    calls, size = runtime.metric_meter.create_counter("calls"), runtime.metric_meter.create_gauge("size")
    expected: Counter[str] = Counter()
    for number in range(1400):
        kind = f"kind-{number % 13}"
        expected[kind] += 1
        calls.add(1, {"kind": kind})
        size.set(expected[kind], {"kind": kind})
    families = {family.name: family for family in text_string_to_metric_families(core.text().decode())}
    for name in ("calls", "size"):
        assert {sample.labels["kind"]: sample.value for sample in families[name].samples} == expected


def test_build_info_metric_has_the_program_and_its_version(told: Told) -> None:
    families = {family.name: family for family in text_string_to_metric_families(told.text())}
    (sample,) = families["c5c3_build_info"].samples
    assert sample.labels == {"program": "tests", "version": version(), "build_id": version()}
    assert "process_start_time_seconds" in families


@asynccontextmanager
async def collector(port: int | None = None) -> AsyncIterator[tuple[str, list[ExportTraceServiceRequest]]]:
    """An OTLP/HTTP collector: its address and the received requests."""
    sent: list[ExportTraceServiceRequest] = []

    async def take(request: web.Request) -> web.Response:
        sent.append(ExportTraceServiceRequest.FromString(await request.read()))
        return web.Response(content_type="application/x-protobuf")

    app = web.Application()
    app.router.add_post("/v1/traces", take)
    async with TestServer(app, port=port) as server:
        yield str(server.make_url("")), sent


async def test_spans_reach_a_collector() -> None:
    async with collector() as (address, sent):
        provider = providers.tracer_provider(address, Resource.create({"service.name": "c5c3-test"}))
        with provider.get_tracer("test").start_as_current_span("ring"):
            pass
        await asyncio.to_thread(provider.shutdown)
    (spans,) = [one for request in sent for one in request.resource_spans]
    assert [span.name for span in spans.scope_spans[0].spans] == ["ring"]
    assert "c5c3-test" in [a.value.string_value for a in spans.resource.attributes if a.key == "service.name"]


@pytest.fixture
def one_retry(monkeypatch: pytest.MonkeyPatch) -> None:
    """The exporter retries a batch once and without a pause, instead of for three seconds."""
    monkeypatch.setattr("opentelemetry.exporter.otlp.common.http._MAX_RETRIES", 2)
    monkeypatch.setattr("opentelemetry.exporter.otlp.common.http._OTLPHTTPClient._compute_backoff", lambda *_: 0)


def test_without_a_collector_spans_have_ids_but_are_not_recorded(one_retry) -> None:
    with providers.tracer_provider(None, Resource.create({})).get_tracer("test").start_as_current_span("ring") as span:
        assert span.get_span_context().is_valid
        assert not span.is_recording()
        mine = providers.tracer_provider("http://127.0.0.1:9", Resource.create({}))
        with mine.get_tracer("test").start_as_current_span("step") as step:
            assert step.is_recording(), "whatever the other program has"
            assert step.get_span_context().trace_id == span.get_span_context().trace_id
        mine.shutdown()


def test_unresponsive_collector_blocks_neither_spans_nor_shutdown(caplog, monkeypatch) -> None:
    """A span ends without waiting for its export, and a shutdown gives the export up."""
    monkeypatch.setattr(spans, "_SECONDS", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        provider = providers.tracer_provider(f"http://127.0.0.1:{silent.getsockname()[1]}", Resource.create({}))
        with provider.get_tracer("test").start_as_current_span("ring"):
            pass
        provider.shutdown()
    (lost,) = caplog.records
    assert "is not accepting traces" in lost.getMessage()
    assert lost.thread != threading.get_ident()


async def test_collector_outage_is_logged_once_at_its_start_and_once_at_its_end(caplog, one_retry) -> None:
    """And one when it is back: nothing in between, however many batches were lost."""
    port = free_port()
    provider = providers.tracer_provider(f"http://127.0.0.1:{port}", Resource.create({}))

    def batch() -> None:
        with provider.get_tracer("test").start_as_current_span("ring"):
            pass
        provider.force_flush()

    with caplog.at_level("INFO"):
        for _ in range(3):
            batch()
        async with collector(port):
            for _ in range(2):
                await asyncio.to_thread(batch)
    provider.shutdown()
    lost, back = caplog.records
    url = f"http://127.0.0.1:{port}/v1/traces"
    assert lost.getMessage().startswith(
        f"the collector at {url} is not accepting traces; dropping spans until it recovers: "
    )
    assert "refused" in lost.getMessage()
    assert back.getMessage() == f"the collector at {url} is accepting traces again; 3 spans were lost"
    assert (lost.levelname, back.levelname) == ("WARNING", "WARNING")


def test_traces_path_is_appended_only_to_a_collector_url_without_a_path() -> None:
    assert spans.traces_url("http://c:4318/") == "http://c:4318/v1/traces"
    assert spans.traces_url("https://c/otlp/v1/traces") == "https://c/otlp/v1/traces"
