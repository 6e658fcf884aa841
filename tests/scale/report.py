"""The table of all sizes, with each figure's fitted growth and its limit."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import log
from statistics import linear_regression


@dataclass(frozen=True)
class Figure:
    """One measured value.

    limit   the largest acceptable value
    growth  the largest acceptable ratio to the value at the smallest size
    detail  helps to find the cause of a miss
    """

    what: str
    value: float
    limit: float | None = None
    growth: float | None = None
    detail: str = ""


def report(results: Mapping[int, Sequence[Figure]]) -> tuple[str, bool]:
    """The table, and whether all limits are kept. `results` has the same figures for each size, smallest size first."""
    rows = [("orders", *map(str, results), "per 1,000", "growth", "limit", "")]
    for figures in zip(*results.values(), strict=True):
        first, values = figures[0], [each.value for each in figures]
        limit = first.limit if first.growth is None else first.growth * first.value
        verdict = ("", "") if limit is None else (number(limit), "MISSED" if max(values) > limit else "")
        rows.append((first.what, *map(number, values), *_fitted(list(results), values), *verdict))
    width = max(len(row[0]) for row in rows)
    lines = (what.ljust(width) + "".join(cell.rjust(11) for cell in cells) for what, *cells in rows)
    return "\n".join(line.rstrip() for line in lines), not any(row[-1] for row in rows)


def number(value: float) -> str:
    return f"{value:.0f}" if abs(value) >= 100 else f"{round(value, 3):z.3g}"


def _fitted(sizes: Sequence[int], values: Sequence[float]) -> tuple[str, str]:
    """Least squares: the slope of a straight line, and the exponent of a power law (0 is flat, 1 is linear)."""
    if len(sizes) < 2 or min(values) <= 0:
        return "", ""
    exponent = linear_regression([log(each) for each in sizes], [log(each) for each in values]).slope
    return number(1000 * linear_regression(sizes, values).slope), f"n^{exponent:z.2f}"
