"""The table of orders that `list` and the demonstration print.

A narrow terminal gets the first of `_LAYOUTS` that fits. A message that does not fit beside its order
stands below it. Names are never cut, because people copy them into commands.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from rich.text import Text

from worker.cli.arguments import SHORT_NAMES
from worker.cli.cluster.orders import Order, age
from worker.cli.output import show

TITLES = ("KIND", "ORDER", "READY", "REASON", "AGE", "PLANE", "MESSAGE")
Row = Mapping[str, str]
"""An order's cells by their titles. A table has only the columns that its rows have."""

_MESSAGE_LINES = 4
_INDENT = "  "
_SHORT_KINDS = {kind: short for short, kind in SHORT_NAMES.items()}


class _Layout(NamedTuple):
    """One way to fit the table into the terminal: without `hidden_columns`, and perhaps with short names of kinds.

    If REASON or MESSAGE is left out, its text is printed below the row.
    """

    hidden_columns: tuple[str, ...] = ()
    short_kinds: bool = False


_LAYOUTS = (
    _Layout(),
    _Layout(hidden_columns=("PLANE",)),
    _Layout(hidden_columns=("MESSAGE",)),
    _Layout(hidden_columns=("MESSAGE", "PLANE")),
    _Layout(hidden_columns=("MESSAGE", "PLANE"), short_kinds=True),
    _Layout(hidden_columns=("MESSAGE", "PLANE", "REASON")),
    _Layout(hidden_columns=("MESSAGE", "PLANE", "REASON"), short_kinds=True),
)


def row_of(order: Order) -> Row:
    message = "" if order.ready else order.message
    cells = (order.kind, order.place, str(order.ready), order.reason, age(order.created), order.control_plane, message)
    return dict(zip(TITLES, cells, strict=True))


class Table:
    """The layout for these rows in `width` columns."""

    def __init__(self, rows: Sequence[Row], width: int) -> None:
        self._width = width
        self._titles = list(rows[0]) if rows else list(TITLES)
        self._layout = next((layout for layout in _LAYOUTS if self._fits(rows, layout)), _LAYOUTS[-1])
        self._widths = self._column_widths(rows, self._layout)

    def has_room_for(self, row: Row) -> bool:
        """True if a row that arrives later, as in `list --watch`, fits the layout chosen for the first rows."""
        if self._layout == _LAYOUTS[-1]:
            # The table already uses the narrowest layout, so there is no better one to switch to.
            return True
        widths = self._column_widths([row], self._layout)
        return _total_width([max(widths[title], self._widths[title]) for title in widths]) <= self._width

    def header(self) -> Text:
        line = show.align_cells([Text(title) for title in self._widths], list(self._widths.values()))
        line.rstrip()
        line.stylize("bold")
        return line

    def render(self, row: Row) -> list[Text]:
        """Returns the row's lines. A cell that is too long for its column widens the column for all following rows."""
        for title, width in self._column_widths([row], self._layout).items():
            self._widths[title] = max(self._widths[title], width)
        cells = [show.styled(_cell(row, title, self._layout)) for title in self._widths]
        line = show.align_cells(cells, list(self._widths.values()))
        line.rstrip()
        return [line, *self._lines_below(row)]

    def _lines_below(self, row: Row) -> list[Text]:
        """Returns the reason and the message of an order that is not Ready, as far as they have no column."""
        if row["READY"] == "True":
            return []
        parts = [row[title] for title in ("REASON", "MESSAGE") if row.get(title) and title not in self._widths]
        if not parts:
            return []
        room = self._width - len(_INDENT)
        lines = show.wrap_lines(show.styled(": ".join(parts)), room)
        # Truncate long messages, because during an outage every order has one.
        if len(lines) > _MESSAGE_LINES:
            lines = [*lines[: _MESSAGE_LINES - 1], Text("… (-o wide shows the rest)", "dim")]
        return [Text.assemble(_INDENT, line) for line in lines]

    def _column_widths(self, rows: Sequence[Row], layout: _Layout) -> dict[str, int]:
        return {
            title: max([len(title), *(len(_cell(row, title, layout)) for row in rows)])
            for title in self._titles
            if title not in layout.hidden_columns
        }

    def _fits(self, rows: Sequence[Row], layout: _Layout) -> bool:
        return _total_width(list(self._column_widths(rows, layout).values())) <= self._width


def _total_width(widths: Sequence[int]) -> int:
    return sum(widths) + show.GAP * (len(widths) - 1)


def _cell(row: Row, title: str, layout: _Layout) -> str:
    if title == "KIND" and layout.short_kinds:
        return _SHORT_KINDS.get(row[title], row[title])
    return row[title]
