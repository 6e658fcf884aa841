"""The errors of activities, and how Temporal treats each: retried, final or expected.

No error carries a request body, a header or a token, because its text may reach a history, a log or a condition.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import timedelta
from types import MappingProxyType
from typing import Any

from temporalio import activity
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from workflows.reconcile.payloads import MOVED, OPENBAO, RETRY

_log = logging.getLogger(__name__)

# Transient statuses: the same request may succeed later. Callers decide what a 409 means.
_PASSING = frozenset({408, 409, 410, 429, 500, 502, 503, 504})
# Statuses from an OpenBao node that is not active, or not yet.
_STANDBY = frozenset({307, 308, 412, 472, 473})


class Failure(Exception):
    """Base class of a step's errors.

    known  status fields that the step determined before it failed; they are still reported
    """

    known: Mapping[str, Any] = MappingProxyType({})


class ClusterError(Failure):
    """An API server rejected a request or was unreachable.

    status  HTTP status, or 0 without a response
    reason  the `reason` of the Kubernetes Status (`Forbidden`, `Conflict`, ...), or one of our own
    """

    def __init__(self, doing: str, status: int, reason: str, message: str) -> None:
        super().__init__(f"{doing}: {status or 'no answer'} {reason}" + (f": {message}" if message else ""))
        self.status = status
        self.reason = reason

    @property
    def passing(self) -> bool:
        """True if the error is transient."""
        return self.status == 0 or self.status in _PASSING


class Outage(ClusterError):
    """A target cluster has been silent for a while.

    The workflow's back-off replaces the activity's quick retries, which would load the worker for each of its orders.
    """


class Overloaded(ClusterError):
    """The API server has requested a pause, which lasts for another `seconds`."""

    def __init__(self, doing: str, seconds: float) -> None:
        super().__init__(doing, 429, "TooManyRequests", "the API server has requested a pause (Retry-After)")
        self.seconds = seconds


class Conflict(ClusterError):
    """409: the object was changed or created since it was read."""


class NotServed(ClusterError):
    """404 for the kind: the CRD is missing. This does not prove that the object is absent."""


class OpenBaoError(Failure):
    """OpenBao rejected a request or was unreachable. The text quotes its message, never a token.

    status     HTTP status, or 0 without a response
    sql        the database's error number if it rejected OpenBao's statement, otherwise 0
    untrusted  our client certificate and OpenBao's certificate have different authorities
    closed     OpenBao's database connection does not allow the roles of orders
    passing    the error is transient
    """

    def __init__(
        self,
        text: str,
        status: int = 0,
        *,
        sql: int = 0,
        untrusted: bool = False,
        closed: bool = False,
        passing: bool | None = None,
    ) -> None:
        super().__init__(text)
        self.status = status
        self.sql = sql
        self.untrusted = untrusted
        self.closed = closed
        self.passing = (status == 0 or status in _PASSING | _STANDBY) if passing is None else passing


class UsersStay(OpenBaoError):
    """OpenBao cannot drop a role's users because their database does not respond."""


class Moved(Exception):
    """The step's writes are obsolete: the order is gone, re-created, being deleted, paused or no longer allowed."""


class StepExpired(Failure):
    """The step's own deadline has passed; the next attempt may already be running, so nothing more is written."""


class ChangedBack(Failure):
    """A policy or another controller reverts the step's write at once, so repeating it would never end."""


@contextmanager
def with_status(**fields: Any) -> Iterator[None]:
    """Attaches these status fields to any `Failure` raised in the block."""
    try:
        yield
    except Failure as error:
        error.known = {**error.known, **fields}
        raise


@contextmanager
def doing(purpose: str) -> Iterator[None]:
    """Puts the purpose, if any, before the text of a `ClusterError` raised in the block."""
    try:
        yield
    except ClusterError as error:
        error.args = (f"{purpose}: {error}",) if purpose else error.args
        raise


def another_attempt(error: ClusterError) -> bool:
    """True if the error is transient and this is not the activity's last attempt."""
    info = activity.info()
    return error.passing and info.attempt < (info.retry_policy or RETRY).maximum_attempts


@contextmanager
def holding_nothing(log: Mapping[str, str]) -> Iterator[None]:
    """Wraps one cleanup action for an order whose ControlPlane is gone.

    There is no later cleanup, so a transient error is raised while attempts remain. Any other `ClusterError` is logged
    and does not hold the finalizer.
    """
    try:
        yield
    except ClusterError as error:
        if another_attempt(error):
            raise
        _log.error("the ControlPlane is gone, and some of the order's objects may be left: %s", error, extra=log)


@contextmanager
def at_boundary() -> Iterator[None]:
    """Converts an activity's errors to `ApplicationError`s that determine whether Temporal retries.

    `from None` keeps the exception chain out of the history, because it may contain secrets.
    """
    try:
        yield
    except Moved as error:
        raise ApplicationError(
            str(error), type=MOVED, non_retryable=True, category=ApplicationErrorCategory.BENIGN
        ) from None
    except StepExpired as error:
        raise ApplicationError(str(error), *_details(error), type="StepExpired") from None
    except ChangedBack as error:
        raise ApplicationError(str(error), *_details(error), type="ChangedBack", non_retryable=True) from None
    except Overloaded as error:
        delay = timedelta(seconds=error.seconds)
        raise ApplicationError(str(error), *_details(error), type=error.reason, next_retry_delay=delay) from None
    except ClusterError as error:
        final = isinstance(error, Outage) or not error.passing
        raise ApplicationError(str(error), *_details(error), type=error.reason, non_retryable=final) from None
    except OpenBaoError as error:
        raise ApplicationError(str(error), *_details(error), type=OPENBAO, non_retryable=not error.passing) from None


def _details(error: Failure) -> tuple[dict[str, Any], ...]:
    return (dict(error.known),) if error.known else ()
