"""Turns the refusals of an API server into errors, whose texts are short whatever the server has sent."""

from __future__ import annotations

from typing import Any

from activities.clients.errors import ClusterError, Conflict, NotServed

MOST_QUOTED = 2000
"""How many characters of a server's text an error repeats. Errors enter histories, logs and conditions."""

_REASONS = (
    "Unauthorized", "Forbidden", "NotFound", "AlreadyExists", "Conflict", "Gone", "Invalid", "ServerTimeout", "Timeout",
    "StorageReadError", "TooManyRequests", "BadRequest", "MethodNotAllowed", "NotAcceptable", "RequestEntityTooLarge",
    "UnsupportedMediaType", "InternalError", "Expired", "ServiceUnavailable",
)  # fmt: skip
"""The reasons that Kubernetes defines. A reason becomes an error's type, so a server must not choose one of ours."""


def quote(text: object) -> str:
    """Returns the beginning of a server's text, or an empty string for anything but text."""
    if not isinstance(text, str):
        return ""
    return text if len(text) <= MOST_QUOTED else f"{text[:MOST_QUOTED]}..."


def unreadable_response_error(context: str, status: int) -> ClusterError:
    return ClusterError(context, status, "Unreadable", "the response is not from a Kubernetes API server")


def error_from_response(context: str, status: int, body: dict[str, Any] | None) -> ClusterError:
    """Converts an error response. Only the message of a Kubernetes Status is quoted, never another body."""
    if body is None or body.get("kind") != "Status":
        if status == 404:
            return NotServed(
                context, status, "NotServed", "the API server does not serve this kind; is its CRD installed?"
            )
        if status == 429:
            return ClusterError(context, status, "TooManyRequests", "")
        return unreadable_response_error(context, status)
    reason = _reason(body)
    message = quote(body.get("message"))
    details = _details(body)
    # The 404 for a missing object names that object. Without a name, the whole kind is missing.
    if status == 404 and not details.get("name"):
        return NotServed(context, status, "NotServed", message)
    causes = details["causes"] if isinstance(details.get("causes"), list) else []
    if any(isinstance(cause, dict) and cause.get("field") == "metadata.uid" for cause in causes):
        # If the object was re-created, the server rejects the apply as a change of uid, possibly among other causes.
        return Conflict(context, 409, "Conflict", "the object was replaced by another with the same name")
    if status == 409:
        return Conflict(context, status, reason, message)
    return ClusterError(context, status, reason, message)


def error_from_event(context: str, body: dict[str, Any]) -> tuple[ClusterError, str]:
    """Converts the Status that ends a watch. Also returns the pause that it requests, like the header `Retry-After`."""
    code = body.get("code")
    status = code if isinstance(code, int) and 400 <= code < 600 else 500
    error = ClusterError(context, status, _reason(body), quote(body.get("message")))
    pause = _details(body).get("retryAfterSeconds")
    return error, str(pause) if isinstance(pause, int | float) else ""


def _reason(body: dict[str, Any]) -> str:
    return str(body["reason"]) if body.get("reason") in _REASONS else ""


def _details(body: dict[str, Any]) -> dict[str, Any]:
    details = body.get("details")
    return details if isinstance(details, dict) else {}
