"""Metrics for the duration and errors of steps.

Label sets are closed and name no order. A refusal or a wait is a result, so it is timed but not counted as an error.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from opentelemetry import metrics
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from activities.clients.metrics import BUCKETS
from activities.projection.errors import StepObsolete
from workflows.declaration.steps import ConditionType

_meter = metrics.get_meter("c5c3.steps")
_seconds = _meter.create_histogram(
    "c5c3_operator_reconcile_duration_seconds",
    description="Duration of a reconciliation step, including failed ones.",
    explicit_bucket_boundaries_advisory=BUCKETS,
)
_errors = _meter.create_counter(
    "c5c3_operator_reconcile_errors_total",
    description="Errors of a reconciliation step. Rejected and waiting orders are not counted.",
)


@contextmanager
def instrument(condition: ConditionType) -> Iterator[None]:
    """Measures one step, under the metric name of its condition. Gates and removals are not measured."""
    started_at = time.perf_counter()
    try:
        yield
    except Exception as error:
        if not _is_expected(error):
            _errors.add(1, {"sub_reconciler": condition.metric, "condition_type": condition.type})
        raise
    finally:
        observe(condition.metric, time.perf_counter() - started_at)


def observe(metric: str, seconds: float) -> None:
    """Records the duration of one step."""
    _seconds.record(seconds, {"sub_reconciler": metric})


def _is_expected(error: Exception) -> bool:
    """True if the error is not to be counted: the order has changed meanwhile, or the error is marked benign."""
    benign = isinstance(error, ApplicationError) and error.category is ApplicationErrorCategory.BENIGN
    return benign or isinstance(error, StepObsolete)
