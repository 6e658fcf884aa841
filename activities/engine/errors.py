"""The errors that end a step, and how Temporal treats them."""

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import timedelta
from typing import Any

from temporalio import activity
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from activities.api.steps.payloads import MOVED, OPENBAO
from activities.api.temporal.retries import RETRY
from activities.clients.errors import ClusterError, ClusterOutage, OpenBaoError, Overloaded, StepError

_log = logging.getLogger(__name__)


# -- errors of writes --------------------------------------------------------------------------------------------------
# The errors that end a step's writes.


class StepObsolete(Exception):
    """The step's writes are obsolete: the order is gone, re-created, being deleted, paused or no longer allowed."""


class StepExpired(StepError):
    """The step's own deadline has passed; the next attempt may already be running, so nothing more is written."""


class ChangedBack(StepError):
    """A policy or another controller reverts the step's write at once, so repeating it would never end."""


class ReadOnlyWrite(Exception):
    """A read-only check, or a step of a paused order, has asked for the writer. That is a bug in the step."""


# -- retries -----------------------------------------------------------------------------------------------------------
# How Temporal treats the errors of an activity: retried, final or expected.


@contextmanager
def with_status(**fields: Any) -> Iterator[None]:
    """Attaches status fields to a `StepError` raised in the block, so that the order reports them with the error."""
    try:
        yield
    except StepError as error:
        error.known = {**error.known, **fields}
        raise


def will_be_retried(error: ClusterError) -> bool:
    """True if Temporal will retry the activity: the error is transient, and attempts remain."""
    return error.transient and not is_last_attempt()


def is_last_attempt() -> bool:
    info = activity.info()
    return info.attempt >= (info.retry_policy or RETRY).maximum_attempts


@contextmanager
def best_effort_cleanup(log: Mapping[str, str]) -> Iterator[None]:
    """Keeps an error of one cleanup action from blocking the deletion of an order whose ControlPlane is gone.

    There is no later cleanup, so a transient error is raised while attempts remain. Any other `ClusterError` is logged
    and does not hold the finalizer.
    """
    try:
        yield
    except ClusterError as error:
        if will_be_retried(error):
            raise
        _log.error(
            "the ControlPlane no longer exists, and some of the order's objects may be left behind: %s",
            error,
            extra=log,
        )


@contextmanager
def as_application_errors() -> Iterator[None]:
    """Converts an activity's errors to `ApplicationError`s that determine whether Temporal retries.

    `from None` keeps the exception chain out of the history, because it may contain secrets.
    """
    try:
        yield
    except StepObsolete as error:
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
        # Do not let Temporal retry quickly during a cluster outage. The workflow tries again after its backoff.
        final = isinstance(error, ClusterOutage) or not error.transient
        raise ApplicationError(str(error), *_details(error), type=error.reason, non_retryable=final) from None
    except OpenBaoError as error:
        raise ApplicationError(str(error), *_details(error), type=OPENBAO, non_retryable=not error.transient) from None


def _details(error: StepError) -> tuple[dict[str, Any], ...]:
    return (dict(error.known),) if error.known else ()
