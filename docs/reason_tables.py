"""The chapters of reasons.md, from the remedies that `c5c3-orders explain` prints."""

from __future__ import annotations

from worker.cli.explain.remedies import PLACEHOLDERS, ReasonTable, Remedy, chapters


def reasons() -> str:
    blocks = []
    for chapter in chapters():
        blocks += [f"## {chapter.title}", chapter.note]
        for table in chapter.tables:
            blocks += [f"### On {_conditions(table)}", table.note, _rows(table)]
    return "\n\n".join(filter(None, blocks)) + "\n"


def _conditions(table: ReasonTable) -> str:
    if not table.conditions:
        return "every condition but Ready"
    *others, last = (f"`{condition}`" for condition in table.conditions)
    return f"{', '.join(others)} and {last}" if others else last


def _rows(table: ReasonTable) -> str:
    lines = ["| reason | meaning | who | what to do |", "| --- | --- | --- | --- |"]
    lines += [f"| `{reason}` | {row.meaning} | {row.who} | {_help(row)} |" for reason, row in table.reasons.items()]
    return "\n".join(lines)


def _help(row: Remedy) -> str:
    text = row.help.format_map(PLACEHOLDERS)
    return f"{text} See [the details]({row.see})." if row.see else text
