"""Reads the steps' duration and error metrics as Prometheus would."""

from prometheus_client.parser import text_string_to_metric_families

from tests.support.telemetry import Told

DURATION = "c5c3_operator_reconcile_duration_seconds"
ERRORS = "c5c3_operator_reconcile_errors"
Samples = dict[tuple[str, frozenset[tuple[str, str]]], float]


def read(told: Told) -> Samples:
    """Every sample of the two metrics, by name and labels."""
    return {
        (sample.name, frozenset(sample.labels.items())): sample.value
        for family in text_string_to_metric_families(told.text())
        if family.name in (DURATION, ERRORS)
        for sample in family.samples
    }


class Change:
    """The observations since this object was created."""

    def __init__(self, told: Told) -> None:
        self._told = told
        self._before = read(told)

    def __call__(self, name: str, **labels: str) -> float:
        key = (name, frozenset(labels.items()))
        return read(self._told).get(key, 0.0) - self._before.get(key, 0.0)

    @property
    def errors(self) -> float:
        """Errors of all kinds."""
        after = sum(value for (name, _), value in read(self._told).items() if name == f"{ERRORS}_total")
        return after - sum(value for (name, _), value in self._before.items() if name == f"{ERRORS}_total")
