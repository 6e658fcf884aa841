"""The duration and error metrics as Prometheus reads them: names, labels, buckets and which outcomes are errors."""

import pytest
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from activities.clients.errors import ClusterError
from activities.engine.errors import StepObsolete, as_application_errors
from activities.engine.runner import instrument
from tests.support.metrics import DURATION, ERRORS, Change, read
from tests.support.registry import REGISTRY
from tests.support.telemetry import Told

DECLARED = {condition.metric: condition for kind in REGISTRY for condition in kind.conditions}


def test_metrics_have_the_expected_names_labels_and_buckets(told: Told) -> None:
    with pytest.raises(ValueError, match="broken"), instrument(DECLARED["KeystoneProjectProvision"]):
        raise ValueError("broken")
    samples = read(told)
    labels: dict[str, set[str]] = {}
    for name, pairs in samples:
        labels.setdefault(name, set()).update(key for key, _ in pairs)
    assert labels == {
        f"{DURATION}_bucket": {"sub_reconciler", "le"},
        f"{DURATION}_count": {"sub_reconciler"},
        f"{DURATION}_sum": {"sub_reconciler"},
        f"{ERRORS}_total": {"sub_reconciler", "condition_type"},
    }
    bounds = {float(dict(pairs)["le"]) for name, pairs in samples if name == f"{DURATION}_bucket"}
    assert bounds == {0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, float("inf")}


@pytest.mark.parametrize(
    ("block", "condition_type"),
    [
        ("KeystoneServiceCatalog", "CatalogReady"),
        ("KeystoneServiceAccount", "AccountReady"),
        ("MariaDBDatabaseProvision", "DatabaseReady"),
        ("MariaDBDatabaseDelivery", "DeliveryReady"),
        ("KeystoneProjectProvision", "ProjectReady"),
    ],
)
def test_step_error_is_counted_under_its_step_and_condition_labels(told: Told, block: str, condition_type: str) -> None:
    change = Change(told)
    with pytest.raises(ApplicationError), as_application_errors(), instrument(DECLARED[block]):
        raise ClusterError("reading it", 503, "ServiceUnavailable", "")
    assert change(f"{ERRORS}_total", sub_reconciler=block, condition_type=condition_type) == 1
    assert change.errors == 1
    assert change(f"{DURATION}_count", sub_reconciler=block) == 1


@pytest.mark.parametrize(
    "error", [StepObsolete("gone"), ApplicationError("waiting", category=ApplicationErrorCategory.BENIGN), None]
)
def test_expected_outcomes_are_timed_but_not_counted_as_errors(told: Told, error: Exception | None) -> None:
    change = Change(told)
    try:
        with instrument(DECLARED["KeystoneProjectProvision"]):
            if error:
                raise error
    except StepObsolete, ApplicationError:
        pass
    assert change.errors == 0
    assert change(f"{DURATION}_count", sub_reconciler="KeystoneProjectProvision") == 1
