"""Defines the metric of requests to OpenBao, and the buckets that all histograms of durations use."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from opentelemetry import metrics

BUCKETS = (0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)


_openbao = metrics.get_meter("c5c3.openbao").create_histogram(
    "c5c3_openbao_request_duration_seconds",
    description="Requests to OpenBao, by method and status. The status is `none` if there was no response.",
    explicit_bucket_boundaries_advisory=BUCKETS,
)


@contextmanager
def openbao_request(method: str) -> Iterator[Callable[[int], None]]:
    """Times one request. Yields a function to call with the response's status."""
    started_at = time.perf_counter()
    code = "none"

    def answered(status: int) -> None:
        nonlocal code
        code = str(status)

    try:
        yield answered
    finally:
        _openbao.record(time.perf_counter() - started_at, {"method": method, "code": code})
