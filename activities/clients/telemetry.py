"""The metrics and spans of the clients' requests."""

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from opentelemetry import metrics, trace
from yarl import URL

from activities.api.planes.openbao import TAKEN
from activities.clients.errors import ClusterError, OpenBaoError

# -- metrics -----------------------------------------------------------------------------------------------------------
# Defines the metric of requests to OpenBao, and the buckets that all histograms of durations use.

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


# -- spans -------------------------------------------------------------------------------------------------------------
# The span of a request to an API server, OpenBao or OpenStack, in OpenTelemetry's HTTP client conventions.


@contextmanager
def request_span(
    tracer: trace.Tracer, method: str, target: str, url: str, attributes: Mapping[str, str]
) -> Iterator[trace.Span]:
    """Adds a request to the current trace. A request without one, such as a Lease's renewal, is not recorded."""
    if not trace.get_current_span().is_recording():
        yield trace.INVALID_SPAN
        return
    with tracer.start_as_current_span(
        f"{method} {target}",
        kind=trace.SpanKind.CLIENT,
        attributes={"http.request.method": method, **_server_attributes(url), **attributes},
        record_exception=False,
        set_status_on_exception=False,
    ) as span:
        try:
            yield span
        except Exception as error:
            if not _is_expected_error(error):
                span.set_attribute("error.type", _error_type(error))
                span.record_exception(error)
                span.set_status(trace.StatusCode.ERROR, f"{type(error).__name__}: {error}")
            raise


def _server_attributes(url: str) -> dict[str, str | int]:
    try:
        parsed = URL(url).with_user(None)
        return {"server.address": parsed.host or "", "server.port": parsed.port or 0, "url.full": str(parsed)}
    except ValueError:
        # Omit the attributes of an invalid URL. The request itself will report that error.
        return {}


def _error_type(error: Exception) -> str:
    """Returns the HTTP status of an error response, the cause of a missing response, or the exception's name."""
    if isinstance(error, ClusterError | OpenBaoError):
        if error.status >= 300:
            return str(error.status)
        if error.reason:
            return error.reason
    return type(error).__name__


def _is_expected_error(error: Exception) -> bool:
    """True if an object is absent or has changed, or a name is taken. A step that cannot go on has its own error."""
    if isinstance(error, ClusterError):
        return error.status in (404, 409)
    return isinstance(error, OpenBaoError) and error.sql == TAKEN
