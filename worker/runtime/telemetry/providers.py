"""Metrics behind /metrics, spans to an optional collector, and JSON logs."""

import asyncio
import logging
import re
import socket
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from http.client import HTTPConnection
from typing import Any, TextIO

from opentelemetry import metrics, trace
from opentelemetry.exporter.prometheus import PrometheusMetricReader
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.sdk.trace.sampling import ALWAYS_OFF, ALWAYS_ON
from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from pythonjsonlogger.json import JsonFormatter
from temporalio import activity, workflow
from temporalio.exceptions import ApplicationError
from temporalio.runtime import (
    LogForwardingConfig,
    LoggingConfig,
    PrometheusConfig,
    Runtime,
    TelemetryConfig,
    TelemetryFilter,
)

from worker.runtime.release import version
from worker.runtime.telemetry.tracing import OrderAttribute
from worker.settings import ConnectionSettings

# -- the SDK's metrics -------------------------------------------------------------------------------------------------
# Metrics of the Temporal SDK and of workflows, which the SDK's core serves on loopback.
#
# That page is appended to /metrics. The SDK's metric buffer would record every measurement again in Python, at a sixth
# of the worker's cost.

_HOST = "127.0.0.1"
_LATENCY_BUCKETS = (0.005, 0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300)
_BUCKETS = {"latency": _LATENCY_BUCKETS, "c5c3_pass_duration": _LATENCY_BUCKETS}
"""Keyed by the end of the metric name, without its unit."""


class CoreMetrics:
    """Collects the Temporal SDK's own metrics. Pass `config` to one `Runtime`, then read them with `text`."""

    def __init__(self) -> None:
        with socket.socket() as free:
            free.bind((_HOST, 0))
            self._port: int = free.getsockname()[1]

    @property
    def config(self) -> PrometheusConfig:
        return PrometheusConfig(
            f"{_HOST}:{self._port}",
            counters_total_suffix=True,
            unit_suffix=True,
            durations_as_seconds=True,
            histogram_bucket_overrides=_BUCKETS,
        )

    def text(self) -> bytes:
        """Returns the metrics in Prometheus text format. Blocks for about a millisecond."""
        connection = HTTPConnection(_HOST, self._port, timeout=3)
        try:
            connection.request("GET", "/metrics")
            return connection.getresponse().read()
        finally:
            connection.close()


# -- providers ---------------------------------------------------------------------------------------------------------
# Metric names and labels are a public interface, so scope labels and `target_info` are disabled. Logs are not filtered
# for secrets: callers must never pass one to a logger.

_REPEAT_SECONDS = 60.0
_TEMPORAL_EXTRAS = (
    "temporal_activity", "temporal_workflow", "temporal_log", "__temporal_error_identifier", "taskName",
    "color_message",
)  # fmt: skip


@dataclass(frozen=True)
class Telemetry:
    """A program's telemetry. `runtime` is for the Temporal client, and `core` has that runtime's metrics."""

    registry: CollectorRegistry
    meters: MeterProvider
    tracers: TracerProvider
    runtime: Runtime
    core: CoreMetrics

    async def prometheus_text(self) -> bytes:
        """Returns the body of /metrics, including the Temporal SDK's metrics."""
        return generate_latest(self.registry) + await asyncio.to_thread(self.core.text)

    def shutdown(self) -> None:
        """Flushes the remaining spans, waiting only a few seconds for the collector."""
        self.tracers.force_flush(3_000)
        self.tracers.shutdown()
        self.meters.shutdown()


def start(settings: ConnectionSettings, service: str, programs: Sequence[str] = ()) -> Telemetry:
    """Sets up logging and the process-wide meter and tracer providers. Once per process.

    programs  the values of the label `program` of `c5c3_build_info`; by default, `service` without `c5c3-`
    """
    log_as_json(settings.log_level)
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    build = {"version": version(), "build_id": getattr(settings, "build_id", None) or version()}
    resource = Resource.create({"service.name": service, "service.version": build["version"]})
    meters = MeterProvider([_prometheus_reader(registry)], resource=resource, shutdown_on_exit=False)
    build_info = meters.get_meter("c5c3").create_gauge(
        "c5c3_build_info", description="Version and build ID of the running component"
    )
    for program in programs or [service.removeprefix("c5c3-")]:
        build_info.set(1, {"program": program, **build})
    tracers = tracer_provider(settings.otlp_endpoint, resource)
    metrics.set_meter_provider(meters)
    trace.set_tracer_provider(tracers)
    core = CoreMetrics()
    return Telemetry(registry, meters, tracers, temporal_runtime(core.config), core)


def temporal_runtime(metrics: PrometheusConfig) -> Runtime:
    """Returns a Temporal runtime that serves its own metrics and forwards its warnings to Python logging."""
    log = logging.getLogger("temporal")
    log.addFilter(_RateLimitFilter())
    logs = LoggingConfig(
        filter=TelemetryFilter(core_level="WARN", other_level="ERROR"),
        forwarding=LogForwardingConfig(log, prepend_target_on_message=False),
    )
    return Runtime(telemetry=TelemetryConfig(metrics=metrics, logging=logs))


def tracer_provider(otlp_endpoint: str | None, resource: Resource) -> TracerProvider:
    """Returns a tracer provider that exports spans only if a collector is set. Spans always have ids, for the logs.

    The parent span's sampling decision is ignored, because the watcher may have no collector while the worker has one.
    """
    sampler = ALWAYS_ON if otlp_endpoint else ALWAYS_OFF
    provider = TracerProvider(sampler, resource, shutdown_on_exit=False)
    provider.add_span_processor(OrderAttribute())
    if otlp_endpoint:
        # Import the exporter only when it is needed, because it is slow to load.
        from worker.runtime.telemetry.spans import QuietSpanExporter

        provider.add_span_processor(BatchSpanProcessor(QuietSpanExporter(otlp_endpoint)))
    return provider


def log_as_json(level: str) -> None:
    """Makes the root logger write one JSON object a line to standard error."""
    logging.basicConfig(level=level.upper(), handlers=[json_handler(sys.stderr)], force=True)
    activity.logger.activity_info_on_message = False
    workflow.logger.workflow_info_on_message = False
    for noisy in ("aiohttp.access", "urllib3", "kubernetes"):
        logging.getLogger(noisy).setLevel(logging.WARNING)
    # Its warning about malformed headers quotes them, and a server may have repeated a token there.
    logging.getLogger("urllib3.connection").setLevel(logging.ERROR)


def log_as_text() -> None:
    """Changes the log to short lines, for a person at a terminal."""
    line = "%(asctime)s %(levelname)-8s %(order)s %(message)s %(child)s"
    formatter = logging.Formatter(line, "%X", defaults={"order": "-", "child": ""})
    for handler in logging.getLogger().handlers:
        handler.setFormatter(formatter)


def json_handler(stream: TextIO) -> logging.Handler:
    """Returns a log handler that writes each record as one line of JSON, with its order, step and trace."""
    handler = logging.StreamHandler(stream)
    handler.setFormatter(_formatter())
    handler.addFilter(add_context)
    return handler


def add_context(record: logging.LogRecord) -> bool:
    """Adds the current order, step and trace, if any, to the record. Never drops a record."""
    _drop_expected_traceback(record)
    context: dict[str, Any] = {}
    if activity.in_activity():
        info = activity.info()
        context = {"workflow_id": info.workflow_id, "run_id": info.workflow_run_id,
                   "activity": info.activity_type, "attempt": info.attempt}  # fmt: skip
    elif workflow.in_workflow():
        run = workflow.info()
        context = {"workflow_id": run.workflow_id, "run_id": run.run_id, "attempt": run.attempt}
    if workflow_id := context.get("workflow_id"):
        context["order"] = workflow_id
    span = trace.get_current_span().get_span_context()
    if span.is_valid:
        context |= {"trace_id": f"{span.trace_id:032x}", "span_id": f"{span.span_id:016x}"}
    for key, value in context.items():
        if value is not None and not hasattr(record, key):
            setattr(record, key, value)
    return True


class _RateLimitFilter(logging.Filter):
    """Limits each message to once a minute. During an outage, Temporal's core logs every failed poll."""

    def __init__(self) -> None:
        super().__init__()
        self._logged_at: dict[str, float] = {}

    def filter(self, record: logging.LogRecord) -> bool:
        what = re.sub(r"\d+", "#", record.getMessage().partition(" {")[0])
        if record.created - self._logged_at.get(what, 0.0) < _REPEAT_SECONDS:
            return False
        self._logged_at[what] = record.created
        return True


def _drop_expected_traceback(record: logging.LogRecord) -> None:
    """Replaces the traceback of an ApplicationError with its message, because steps raise it on purpose."""
    error = record.exc_info[1] if record.exc_info else None
    if isinstance(error, ApplicationError):
        record.msg = "the step failed (%s): %s"
        record.args = (error.type, error.message)
        record.exc_info = record.exc_text = None


def _formatter() -> JsonFormatter:
    formatter = JsonFormatter(
        "{asctime}{levelname}{name}{message}",
        style="{",
        rename_fields={"asctime": "time", "levelname": "level", "name": "logger"},
        reserved_attrs=[*logging.makeLogRecord({}).__dict__, "message", "asctime", *_TEMPORAL_EXTRAS],
    )
    formatter.converter = time.gmtime
    formatter.default_time_format = "%Y-%m-%dT%H:%M:%S"
    formatter.default_msec_format = "%s.%03dZ"
    return formatter


def _prometheus_reader(registry: CollectorRegistry) -> PrometheusMetricReader:
    return PrometheusMetricReader(disable_target_info=True, scope_info_enabled=False, registry=registry)
