"""What can go wrong between us and the world, in three kinds: retried, final, expected.

No error here carries a request body, a header or a token: its text may end in a history, a log, a condition.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import MappingProxyType
from typing import Any

from temporalio import activity
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from workflows.reconcile.steps import MOVED, OPENBAO, RETRY

_log = logging.getLogger(__name__)

# 409 is decided by the caller; these heal without anybody changing a request of ours.
_PASSING = frozenset({408, 409, 410, 429, 500, 502, 503, 504})
# OpenBao's, of a node that is not the active one (yet).
_STANDBY = frozenset({307, 308, 412, 472, 473})


class Failure(Exception):
    """What a step may fail with.

    known  status fields that it had found out by then, to be reported all the same
    """

    known: Mapping[str, Any] = MappingProxyType({})


class ClusterError(Failure):
    """An API server refused, or could not be asked.

    status  HTTP status, or 0 when there was no answer
    reason  the `reason` of the Kubernetes Status (`Forbidden`, `Conflict`, ...), or of our own making
    """

    def __init__(self, doing: str, status: int, reason: str, message: str) -> None:
        super().__init__(f"{doing}: {status or 'no answer'} {reason}" + (f": {message}" if message else ""))
        self.status = status
        self.reason = reason

    @property
    def passing(self) -> bool:
        """Whether the same request may succeed later with nobody's help."""
        return self.status == 0 or self.status in _PASSING


class Conflict(ClusterError):
    """409: the object changed, or exists, since it was looked at."""


class NotServed(ClusterError):
    """404 for the kind, not for the object: the CRD is missing. Never read as absence (contracts 14.4)."""


class OpenBaoError(Failure):
    """OpenBao refused, or could not be asked. The text carries its words, and never a token.

    status     HTTP status, or 0 when there was no answer
    sql        number of the error by which the database refused OpenBao's statement, or 0
    untrusted  our client certificate and OpenBao's own are not of one authority
    closed     the connection to the database takes no roles of orders
    passing    whether the same request may succeed later with nobody's help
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
    """OpenBao cannot drop a role's users, for their database does not answer."""


class Moved(Exception):
    """The order is gone, another one, being deleted or paused: what the step was about to write is not wanted."""


class StepExpired(Failure):
    """The step's own deadline has passed; the next attempt may already be running, so nothing more is written."""


class ChangedBack(Failure):
    """What a step writes is changed back at once, by a policy or another controller: writing on would not end it."""


@contextmanager
def with_status(**fields: Any) -> Iterator[None]:
    """What fails in here tells these status fields."""
    try:
        yield
    except Failure as error:
        error.known = {**error.known, **fields}
        raise


def another_attempt(error: ClusterError) -> bool:
    """Whether the step is better tried again than answered: the error may pass, and this attempt is not the last."""
    return error.passing and activity.info().attempt < RETRY.maximum_attempts


@contextmanager
def holding_nothing(log: Mapping[str, str]) -> Iterator[None]:
    """Around each thing that is tried for an order whose ControlPlane is gone (contracts 4.9). Nobody comes back for
    what is left, so who does not answer now is asked by the next attempt; what is refused for good holds nothing up.
    """
    try:
        yield
    except ClusterError as error:
        if another_attempt(error):
            raise
        _log.error("the ControlPlane is gone, and something of an order may be left: %s", error, extra=log)


@contextmanager
def at_boundary() -> Iterator[None]:
    """Turns what an activity raises into what Temporal should do about it.

    `from None` keeps the chain out of history: an error's context may hold what its text was careful to omit.
    """
    try:
        yield
    except Moved as error:
        raise ApplicationError(
            str(error), type=MOVED, non_retryable=True, category=ApplicationErrorCategory.BENIGN
        ) from None
    except StepExpired as error:
        raise ApplicationError(str(error), *_told(error), type="StepExpired") from None
    except ChangedBack as error:
        raise ApplicationError(str(error), *_told(error), type="ChangedBack", non_retryable=True) from None
    except ClusterError as error:
        raise ApplicationError(str(error), *_told(error), type=error.reason, non_retryable=not error.passing) from None
    except OpenBaoError as error:
        raise ApplicationError(str(error), *_told(error), type=OPENBAO, non_retryable=not error.passing) from None


def _told(error: Failure) -> tuple[dict[str, Any], ...]:
    return (dict(error.known),) if error.known else ()
