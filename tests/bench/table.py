"""The result table: a baseline, the measured value, their ratio and its limit."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Row:
    """One line. A row without a limit is informational."""

    what: str
    baseline: str
    measured: str
    ratio: str
    limit: str
    kept: bool

    @classmethod
    def seconds(cls, what: str, baseline: float, measured: float, limit: float | None = None) -> Row:
        ratio = measured / baseline
        kept = limit is None or ratio <= limit
        return cls(what, f"{baseline:.2f} s", f"{measured:.2f} s", f"{ratio:.2f}", f"{limit or ''}", kept)

    @classmethod
    def counted(cls, what: str, measured: float, limit: int | None = None, baseline: float | None = None) -> Row:
        kept = limit is None or measured <= limit
        return cls(what, "" if baseline is None else f"{baseline:g}", f"{measured:g}", "", f"{limit or ''}", kept)


def printed(rows: Sequence[Row], columns: tuple[str, str] = ("by hand", "ordered")) -> str:
    """The table as text. `columns` are the headings of the baseline and of the measured value."""
    lines = [("", *columns, "ratio", "limit" if any(row.limit for row in rows) else "", "")]
    for row in rows:
        lines.append((row.what, row.baseline, row.measured, row.ratio, row.limit, "" if row.kept else "MISSED"))
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    text = []
    for what, *figures in lines:
        cells = [what.ljust(widths[0]), *map(str.rjust, figures, widths[1:], strict=False)]
        text.append("  ".join(cells).rstrip())
    return "\n".join(text)
