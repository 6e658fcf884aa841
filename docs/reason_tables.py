"""The table of reasons.md, from the remedies that `c5c3-orders explain` prints."""

from __future__ import annotations

from collections import defaultdict

from worker.cli.explain.remedies import PLACEHOLDERS, Remedy, chapters

_WHO = {"tenant": "Tenant", "platform": "Platform team"}


def reasons() -> str:
    """Returns one row for each reason. A reason with several meanings has a paragraph for each."""
    places: dict[str, dict[Remedy, list[str]]] = defaultdict(lambda: defaultdict(list))
    for chapter in chapters():
        for table in chapter.tables:
            for reason, remedy in table.reasons.items():
                places[reason][remedy] += _places(chapter.kinds, table.conditions)

    lines = ["| reason | meaning, and what to do |", "| --- | --- |"]
    for reason in sorted(places, key=str.lower):
        paragraphs = []
        for remedy, where in places[reason].items():
            label = f"*On {', '.join(dict.fromkeys(where))}:* " if len(places[reason]) > 1 else ""
            paragraphs.append(label + _text(remedy))
        lines.append(f"| `{reason}` | {'<br><br>'.join(paragraphs)} |")
    return "\n".join(lines) + "\n"


def _places(kinds: list[str], conditions: list[str]) -> list[str]:
    if not kinds:
        return ["an order"]
    if len(kinds) == 1 and len(conditions) == 1:
        return [f"{conditions[0]} of a {kinds[0]}"]
    return [f"a {kind}" for kind in kinds]


def _text(remedy: Remedy) -> str:
    text = remedy.meaning
    if remedy.help:
        who = f"**{_WHO[remedy.who]}:** " if remedy.who else ""
        text += f"<br>{who}{remedy.help.format_map(PLACEHOLDERS)}"
    if remedy.see:
        text += f" See [the details]({remedy.see})."
    return text
