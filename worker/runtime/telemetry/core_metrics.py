"""Metrics of the Temporal SDK and of workflows, which the SDK's core serves on loopback.

That page is appended to /metrics. The SDK's metric buffer would record every measurement again in Python, at a sixth of
the worker's cost.
"""

from __future__ import annotations

import socket
from http.client import HTTPConnection

from temporalio.runtime import PrometheusConfig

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
