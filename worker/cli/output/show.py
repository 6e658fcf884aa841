"""Prints data, paragraphs and tables.

Text is wrapped to the terminal's width, but never inside a name or a command, so that both can be copied. A command
that is longer than a line is left to the terminal. Nothing is wrapped in a pipe or a file.
Text from a cluster is never interpreted as markup or control sequences.
"""

import json
import os
import re
import sys
from collections.abc import Sequence
from typing import NamedTuple

from pydantic import BaseModel
from rich.console import Console
from rich.text import Text

from activities.api.text.commands import CONTROL_CHARACTERS, command_spans, on_one_line
from worker.cli.output import yaml_text
from worker.cli.output.errors import error_fields

DATA = ("json", "yaml")
"""The output formats that `print_data` prints."""
GAP = 2
"""The blanks between two columns."""
_UNLIMITED = 100_000
_INDENT = 4
_NARROWEST_TEXT = 30
_COLOURS = {"ok": "green", "warn": "yellow", "fail": "red", "skip": "dim", "True": "green", "False": "yellow"}
_WORD = re.compile(r"(?:-> )?\S+")


class Row(NamedTuple):
    """A table's row: short cells that are aligned, and then paragraphs that take the remaining width."""

    cells: Sequence[Text]
    paragraphs: Sequence[Text]


def console(*, unlimited_width: bool = False) -> Console:
    """Returns a console for stdout, as wide as COLUMNS or else the terminal.

    The width is unlimited with `unlimited_width`, and for a pipe or a file without COLUMNS.
    """
    columns = os.environ.get("COLUMNS", "")
    width: int | None = _UNLIMITED
    if columns.isdigit() and not unlimited_width:
        width = int(columns)
    elif sys.stdout.isatty() and not unlimited_width:
        # With None, rich detects the width of the terminal.
        width = None
    return Console(width=width, highlight=False, markup=False, emoji=False, soft_wrap=True)


def print_data(model: BaseModel, output: str, failure: str = "", exit_code: int = 1) -> None:
    """Prints the model as one JSON or YAML object, with its documented field names.

    failure  why the command exits with `exit_code` although it has a result. It becomes the field `error`
    """
    fields = model.model_dump(mode="json", by_alias=True)
    if failure:
        fields |= error_fields(failure, exit_code)
    if output == "yaml":
        print(yaml_text.dump(fields), end="", flush=True)
    else:
        print(printable_json(json.dumps(fields, indent=2, ensure_ascii=False)))


def printable_json(document: str) -> str:
    """Escapes the control characters that JSON allows in a string."""
    lines = document.split("\n")
    return "\n".join(CONTROL_CHARACTERS.sub(lambda match: json.dumps(match[0])[1:-1], line) for line in lines)


def styled(text: str, style: str = "") -> Text:
    """Returns the text without control characters. A state such as `True` or `fail` gets its colour by default."""
    return Text(on_one_line(text), style=style or _COLOURS.get(text, ""))


def paragraph(console: Console, text: str, style: str = "") -> None:
    for line in wrap_lines(styled(text, style), console.width):
        console.print(line, soft_wrap=True)


def table(console: Console, rows: Sequence[Row]) -> None:
    """Prints the rows without a header. The paragraphs stand beside the cells if they fit, and otherwise below."""
    widths = [max(map(len, column)) for column in zip(*(row.cells for row in rows), strict=True)]
    cells_width = sum(width + GAP for width in widths)
    room = console.width - cells_width
    beginnings = [wrap_lines(row.paragraphs[0], room)[0] for row in rows if row.paragraphs]
    is_beside = room >= _NARROWEST_TEXT and all(len(line) <= room for line in beginnings)
    indent = cells_width if is_beside else _INDENT

    for row in rows:
        lines = [line for text in row.paragraphs if text for line in wrap_lines(text, console.width - indent)]
        first = align_cells(row.cells, widths)
        if lines and is_beside:
            first.append_text(lines.pop(0))
        first.rstrip()
        console.print(first, soft_wrap=True)
        for line in lines:
            # Reduce the indentation of a long command, so that it fits on one line if possible.
            blanks = indent if indent + len(line) <= console.width else max(min(_INDENT, console.width - len(line)), 0)
            console.print(Text.assemble(" " * blanks, line), soft_wrap=True)


def align_cells(cells: Sequence[Text], widths: Sequence[int]) -> Text:
    """Returns the cells on one line, each padded to its column's width and followed by the gap."""
    line = Text()
    for cell, width in zip(cells, widths, strict=True):
        line.append_text(cell)
        line.append(" " * (width + GAP - len(cell)))
    return line


def wrap_lines(text: Text, width: int) -> list[Text]:
    """Splits the text into lines. A line is longer than `width` only if it is one name or one command."""
    if len(text) <= width:
        return [text]
    masked = list(text.plain)
    for start, end in command_spans(text.plain):
        masked[start:end] = "x" * (end - start)
    lines = []
    start = end = 0
    for word in _WORD.finditer("".join(masked)):
        if word.end() - start > width and end > start:
            lines.append(Text(text.plain[start:end], style=text.style))
            start = word.start()
        end = word.end()
    return [*lines, Text(text.plain[start:end], style=text.style)]
