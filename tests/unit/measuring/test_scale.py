"""The report of `make scale`, and a rehearsal of its measurements."""

import pytest

from tests.scale.report import Figure, report
from tests.scale.site import specs
from tests.support.registry import REGISTRY


def test_scale_benchmark_covers_every_kind_except_vhost_catalog_entry_and_rotation() -> None:
    """A vhost needs a broker, a catalog entry is half a KeystoneService, and a rotation has no children."""
    left_out = {"RabbitMQVhost", "KeystoneCatalogEntry", "CredentialRotation"}
    assert specs("any").keys() == REGISTRY.resources.keys() - left_out


def test_report_fits_a_growth_exponent_to_each_figure() -> None:
    table, kept = report({n: [Figure("flat", 5), Figure("linear", n / 10), Figure("none", 0)] for n in (10, 100, 1000)})
    assert kept
    assert [line.split() for line in table.splitlines()[1:]] == [
        ["flat", "5", "5", "5", "0", "n^0.00"],
        ["linear", "1", "10", "100", "100", "n^1.00"],
        ["none", "0", "0", "0"],
    ]


@pytest.mark.parametrize(
    ("limit", "growth", "kept"), [(13, None, True), (0, None, False), (None, 1.4, True), (None, 1.2, False)]
)
def test_report_marks_a_figure_as_missed_if_it_exceeds_its_limit_at_any_size(
    limit: float | None, growth: float | None, kept: bool
) -> None:
    table, found = report({n: [Figure("cost", value, limit, growth)] for n, value in ((1, 10), (2, 13), (3, 10))})
    assert (found, "MISSED" not in table) == (kept, kept)
