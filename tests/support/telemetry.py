"""This process's telemetry, as fixtures."""

import logging
import threading
from dataclasses import dataclass

import pytest
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.trace.sampling import ALWAYS_ON
from prometheus_client import generate_latest

from worker.runtime.telemetry import providers
from worker.settings import ConnectionSettings


class OwnSpans(InMemorySpanExporter):
    """Ignores the OpenBao threads of earlier tests. A request that a test has abandoned ends during a later one."""

    _earlier: frozenset[threading.Thread] = frozenset()

    def begin_test(self) -> None:
        self._earlier = frozenset(each for each in threading.enumerate() if each.name.startswith("openbao"))
        self.clear()

    def export(self, spans):
        return super().export(() if threading.current_thread() in self._earlier else spans)


@dataclass(frozen=True)
class Told:
    """The telemetry of this process and the spans it ended."""

    telemetry: providers.Telemetry
    exporter: OwnSpans

    def text(self) -> str:
        return (generate_latest(self.telemetry.registry) + self.telemetry.core.text()).decode()


@pytest.fixture(scope="session")
def _telemetry() -> Told:
    """Providers are set once in a process; pytest's own log handlers are put back."""
    handlers, level = logging.root.handlers[:], logging.root.level
    exporter = OwnSpans()
    started = providers.start(ConnectionSettings(), "tests")
    logging.root.handlers[:] = handlers
    logging.root.setLevel(level)
    started.tracers.sampler = ALWAYS_ON  # as with a collector
    started.tracers.add_span_processor(SimpleSpanProcessor(exporter))
    return Told(started, exporter)


@pytest.fixture
def told(_telemetry: Told) -> Told:
    """Telemetry with no finished spans. Metrics accumulate across tests, so compare before and after."""
    _telemetry.exporter.begin_test()
    return _telemetry
