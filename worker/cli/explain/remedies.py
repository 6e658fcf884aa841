"""Remedies for condition reasons, parsed from the tables of docs/reasons.md.

The file is packaged beside this module, through a symbolic link in the repository.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, replace
from functools import cache
from importlib import resources

from worker.cli import FILES
from workflows.reconcile.order import OrderRef


@dataclass(frozen=True)
class Remedy:
    """One row. `kind` is its heading, which may name several kinds. `types` are its conditions, empty for all."""

    kind: str
    types: tuple[str, ...]
    reason: str
    meaning: str
    help: str


def remedy(kind: str, type_: str, reason: str) -> Remedy | None:
    """The row for this kind, condition and reason. Falls back to another kind's row."""
    rows = [row for row in _rows() if row.reason == reason]
    own = [row for row in rows if kind in re.findall(r"\w+", row.kind)]
    return min(own or rows, key=lambda row: (type_ not in row.types, bool(row.types)), default=None)


def for_order(text: str, ref: OrderRef) -> str:
    """Replaces the page's example order in commands, so that a copied command does not act on another order."""
    example = r"(?i:keystoneproject|ksproj)[ /:](?:team-a/)?reporting(?: -n team-a)?"
    text = re.sub(rf"(c5c3-orders \w+) (?:{example}|ORDER|KIND/NAME -n NAMESPACE)", rf"\1 {ref.workflow_id}", text)
    text = text.replace("keystoneproject reporting", f"{ref.kind.lower()} {ref.name}")
    return re.sub(r"-n team-[ab]\b", f"-n {ref.namespace}", text).replace("NAME-credentials", f"{ref.name}-credentials")


@cache
def _rows() -> tuple[Remedy, ...]:
    return parse((resources.files("worker.cli") / "reasons.md").read_text())


def parse(text: str) -> tuple[Remedy, ...]:
    """The rows of every table that has a column for a meaning.

    A heading names the kinds, one below it (or the table's first column) the conditions.
    """
    rows: list[Remedy] = []
    kind, types, columns = "", tuple[str, ...](), list[str]()
    for line in text.splitlines():
        if line.startswith("## "):
            kind, types = line.removeprefix("## "), ()
        elif line.startswith("### "):
            types = _quoted(line)
        elif not line.startswith("|"):
            columns = []
        elif not columns:
            columns = _cells(line)
        elif "meaning" in columns and (named := _quoted(_cells(line)[0])):
            cells = dict(zip(columns, _cells(line), strict=False))
            row = Remedy(kind, _quoted(columns[0]) or types, named[0], cells["meaning"], cells.get("what to do", ""))
            rows.append(_spelled_out(row, rows))
    return tuple(rows)


def _spelled_out(row: Remedy, before: list[Remedy]) -> Remedy:
    """Resolves the references "As `X`." and "The same." to earlier rows."""
    if named := re.fullmatch(r"As `(\w+)`\.", row.meaning):
        other = next((each for each in reversed(before) if each.reason == named[1]), row)
        return replace(row, meaning=other.meaning, help=other.help)
    return replace(row, help=before[-1].help) if row.help == "The same." and before else row


def _quoted(text: str) -> tuple[str, ...]:
    return tuple(re.findall(r"`(\w+)`", text))


def _cells(line: str) -> list[str]:
    """The cells of a table row. A link to a file becomes its text and the installed file's path."""
    return [re.sub(r"\[([^]]*)\]\(([^)#]*)[^)]*\)", _link, cell.strip()) for cell in line.strip().strip("|").split("|")]


def _link(found: re.Match[str]) -> str:
    text, target = found.groups()
    path = target if "://" in target else os.path.normpath(FILES / "docs" / (target or "reasons.md"))
    return path if path.endswith(text) else f"{text} ({path})"
