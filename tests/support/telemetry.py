"""This process's telemetry, as fixtures."""

from __future__ import annotations

import logging
from dataclasses import dataclass

import pytest
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.trace.sampling import ALWAYS_ON
from prometheus_client import generate_latest

from worker import telemetry
from worker.settings import ConnectionSettings


@dataclass(frozen=True)
class Told:
    """The telemetry of this process and the spans it ended."""

    telemetry: telemetry.Telemetry
    exporter: InMemorySpanExporter

    def text(self) -> str:
        return (generate_latest(self.telemetry.registry) + self.telemetry.core.text()).decode()


@pytest.fixture(scope="session")
def _telemetry() -> Told:
    """Providers are set once in a process; pytest's own log handlers are put back."""
    handlers, level = logging.root.handlers[:], logging.root.level
    exporter = InMemorySpanExporter()
    started = telemetry.start(ConnectionSettings(), "tests")
    logging.root.handlers[:] = handlers
    logging.root.setLevel(level)
    started.tracers.sampler = ALWAYS_ON  # as with a collector
    started.tracers.add_span_processor(SimpleSpanProcessor(exporter))
    return Told(started, exporter)


@pytest.fixture
def told(_telemetry: Told) -> Told:
    """Telemetry with no finished spans. Metrics accumulate across tests, so compare before and after."""
    _telemetry.exporter.clear()
    return _telemetry
