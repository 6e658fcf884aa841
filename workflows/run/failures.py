"""The ways in which a reconciliation ends early."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from temporalio.exceptions import ActivityError, ApplicationError
from temporalio.exceptions import TimeoutError as TemporalTimeout

from workflows.reconcile.payloads import MOVED


class StepFailed(Exception):
    """A step has failed and will not be retried in this reconciliation.

    known  the status fields that it had determined by then
    """

    def __init__(self, text: str, type_: str = "", known: Mapping[str, Any] | None = None) -> None:
        super().__init__(text)
        self.type = type_
        self.known = known or {}


class OrderChanged(Exception):
    """The order changed during the reconciliation, which has to start again."""


class RunFinished(Exception):
    """Ends the run, because its order is gone or has lost our finalizer."""


def failure_of(error: ActivityError, summary: str) -> StepFailed | OrderChanged:
    """Converts an activity's error. A timeout has no message of its own, so it is described by `summary`."""
    cause = error.cause
    if isinstance(cause, ApplicationError):
        if cause.type == MOVED:
            return OrderChanged()
        known = next((detail for detail in cause.details if isinstance(detail, dict)), None)
        return StepFailed(cause.message, cause.type or "", known)
    if isinstance(cause, TemporalTimeout):
        return StepFailed(f"{summary}: no answer in time")
    return StepFailed(f"{summary}: {cause or error}")
