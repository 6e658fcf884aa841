"""The table of reasons.md, from the remedies that `c5c3-orders explain` prints."""

from __future__ import annotations

from collections import defaultdict

from worker.cli.explain.remedies import PLACEHOLDERS, Remedy, chapters

_WHO = {"tenant": "Tenant", "platform": "Platform team"}
_LONGEST_REPEATED = 300
"""Of several rows with the same text of more characters than this, the later ones link to the first."""


def reasons() -> str:
    """Returns one row for each reason. The reason in lower case is the row's anchor."""
    lines = ["| Reason | Meaning and fix |", "| --- | --- |"]
    first_with_text: dict[str, str] = {}
    texts = _texts()
    for reason in sorted(texts, key=str.lower):
        text = texts[reason]
        first = first_with_text.setdefault(text, reason)
        if first != reason and len(text) > _LONGEST_REPEATED:
            # Sphinx refuses a Markdown link to an anchor that is no heading.
            text = f'The same as <a href="#{first.lower()}">{first}</a>.'
        lines.append(f'| `{reason}` | <a id="{reason.lower()}"></a>{text} |')
    return "\n".join(lines) + "\n"


def _texts() -> dict[str, str]:
    """Returns the text of each reason. A reason with several meanings has a paragraph for each."""
    places: dict[str, dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for chapter in chapters():
        for table in chapter.tables:
            for reason, remedy in table.reasons.items():
                places[reason][_text(remedy)] += _places(chapter.kinds, table.conditions)

    texts = {}
    for reason, meanings in places.items():
        paragraphs = []
        for text, where in meanings.items():
            label = f"*On {', '.join(dict.fromkeys(where))}:* " if len(meanings) > 1 else ""
            paragraphs.append(label + text)
        texts[reason] = "<br><br>".join(paragraphs)
    return texts


def _places(kinds: list[str], conditions: list[str]) -> list[str]:
    if not kinds:
        return ["an order"]
    if len(kinds) == 1 and len(conditions) == 1:
        return [f"the {conditions[0]} condition of a {kinds[0]}"]
    return [f"a {kind}" for kind in kinds]


def _text(remedy: Remedy) -> str:
    text = remedy.meaning
    if remedy.help:
        who = f"**{_WHO[remedy.who]}:** " if remedy.who else ""
        text += f"<br>{who}{remedy.help.format_map(PLACEHOLDERS)}"
    if remedy.see:
        text += f" [Learn more]({remedy.see})."
    return text
