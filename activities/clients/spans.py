"""The span of a request to an API server, OpenBao or OpenStack, in OpenTelemetry's HTTP client conventions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from opentelemetry import trace
from yarl import URL

from activities.clients.errors import ClusterError, OpenBaoError
from workflows.api.openbao import TAKEN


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
