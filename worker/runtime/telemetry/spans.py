"""Exports spans over OTLP. A collector outage is logged once instead of once per batch."""

import logging
from collections.abc import Sequence

from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import ReadableSpan
from opentelemetry.sdk.trace.export import SpanExporter, SpanExportResult

_log = logging.getLogger(__name__)
_SECONDS = 3


class _FirstMessageFilter(logging.Filter):
    """Suppresses the exporter's log lines, which repeat for every attempt, and keeps the first as the cause."""

    message = ""

    def filter(self, record: logging.LogRecord) -> bool:
        self.message = self.message or record.getMessage()
        return False


_exporter_log = _FirstMessageFilter()


class QuietSpanExporter(SpanExporter):
    """Exports spans to the collector. During an outage it drops them, and logs only the start and the end."""

    def __init__(self, endpoint: str) -> None:
        self._url = traces_url(endpoint)
        self._exporter = OTLPSpanExporter(endpoint=self._url, timeout=_SECONDS)
        self._lost = 0
        logging.getLogger(OTLPSpanExporter.__module__).addFilter(_exporter_log)

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        _exporter_log.message = ""
        result = self._exporter.export(spans)
        if result is not SpanExportResult.SUCCESS:
            if not self._lost:
                what = "the collector at %s is not accepting traces; dropping spans until it recovers: %.300s"
                _log.warning(what, self._url, _exporter_log.message)
            self._lost += len(spans)
        elif self._lost:
            _log.warning("the collector at %s is accepting traces again; %d spans were lost", self._url, self._lost)
            self._lost = 0
        return result

    def shutdown(self) -> None:
        self._exporter.shutdown()  # type: ignore[no-untyped-call]

    def force_flush(self, timeout_millis: int = 30_000) -> bool:
        return self._exporter.force_flush(timeout_millis)


def traces_url(endpoint: str) -> str:
    """Adds the standard path `/v1/traces` to a collector's address, unless it has a path."""
    base = endpoint.rstrip("/")
    return base if base.count("/") > 2 else base + "/v1/traces"
