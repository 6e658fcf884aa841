"""Output as JSON or as tables, which are truncated only on a terminal.

Text from a cluster is never interpreted as markup or control sequences.
"""

from __future__ import annotations

import os
import re
import sys

from pydantic import BaseModel
from rich.console import Console
from rich.table import Table
from rich.text import Text

from worker.cli.orders import Listed, age
from worker.cli.reach import MANAGEMENT

_UNCUT = 100_000
_WIDE = 120
COLOURS = {"ok": "green", "warn": "yellow", "fail": "red", "True": "green", "False": "yellow"}


def console() -> Console:
    """Stdout: as wide as the terminal, or COLUMNS; into a pipe or a file nothing is cut and nothing coloured."""
    columns = os.environ.get("COLUMNS", "")
    width = int(columns) if columns.isdigit() else None if sys.stdout.isatty() else _UNCUT
    return Console(width=width, highlight=False, markup=False, soft_wrap=False)


def json(model: BaseModel) -> None:
    """The documented shape: camel-cased, every field, in one object."""
    print(model.model_dump_json(by_alias=True, indent=2))


def complain(text: str) -> None:
    print(plain(text), file=sys.stderr)


def plain(text: str) -> str:
    """Replaces control characters and line breaks, so that text from a cluster cannot control the terminal."""
    return re.sub(r"[\x00-\x1f\x7f-\x9f]+", " ", text).strip()


def said(text: str, style: str = "") -> Text:
    return Text(plain(text), style=style or COLOURS.get(text, ""))


def beside(out: Console, text: str, more: str) -> Text:
    """Both in one cell: on one line where there is room for it, else one below the other."""
    return said(text).append(f"{'  ' if out.width >= _WIDE else chr(10)}{plain(more)}" if more else "")


def put(out: Console, table: Table) -> None:
    """Prints a table without trailing spaces."""
    with out.capture() as lines:
        out.print(table)
    out.file.write("".join(f"{line.rstrip()}\n" for line in lines.get().splitlines()))


def grid(*titles: str, last: str | None = None, fold: bool = False) -> Table:
    """A borderless table. The column `last` takes the remaining width and is truncated, or wrapped if `fold`."""
    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="bold", show_header=bool(any(titles)))
    for title in titles:
        table.add_column(title, no_wrap=True, overflow="ellipsis")
    if last is not None:
        table.add_column(last, no_wrap=not fold, overflow="fold" if fold else "ellipsis", ratio=1)
    return table


def orders(out: Console, found: Listed) -> None:
    """Prints one line per order. A narrow terminal omits plane and message and shortens names first."""
    wide = out.width >= _WIDE
    table = grid(
        "KIND", "ORDER", "READY", "REASON", "AGE", *(("PLANE",) if wide else ()), last="MESSAGE" if wide else None
    )
    table.expand = wide and out.width < _UNCUT
    for column in table.columns:
        column.no_wrap = wide or column.header not in ("ORDER", "REASON")
    for order in found.orders:
        place = f"{order.namespace}/{order.name}" + (f"@{order.cluster}" if order.cluster != MANAGEMENT else "")
        cells = [order.kind, place, str(order.ready), order.reason, age(order.created)]
        cells += [order.control_plane, "" if order.ready else order.message] if wide else []
        table.add_row(*map(said, cells))
    if found.orders:
        put(out, table)
    else:
        out.print("no orders")
