"""The sections of reasons.md, from the remedies that `c5c3-orders explain` prints."""

from collections import defaultdict

from worker.cli.explain.remedies import PLACEHOLDERS, Remedy, chapters

_WHO = {"tenant": "Tenant", "platform": "Platform team"}
_LONGEST_REPEATED = 150
"""A fix with more characters than this is printed once, and other sections link to it."""
_SAID_ONCE = {
    " This reason is also reported if an order in another namespace already uses the same generated object names.": (
        " It can also be [a reused namespace name, or a collision of the generated names](#credentialcollision)."
    ),
    " If the generated names are in use, choose a different `metadata.name` instead.": "",
    " is frozen: nothing is created, rotated or repaired.": " is [frozen](concepts.md#frozen-orders).",
}
"""Sentences that `explain` prints for many reasons, and the links that replace them on the page."""

Meanings = dict[str, tuple[Remedy, list[str]]]
"""The distinct fixes of one reason by their text, each with its kinds and conditions."""


def reasons() -> str:
    """Returns a section for each reason. The site's search links only to headings, and not to the rows of a table."""
    by_reason = sorted(_meanings().items(), key=lambda item: item[0].lower())
    # A link to a section with several fixes would be ambiguous.
    section_of_fix: dict[str, str] = {}
    for reason, meanings in by_reason:
        (remedy, _), *others = meanings.values()
        if not others and len(remedy.help) > _LONGEST_REPEATED:
            section_of_fix.setdefault(_fix(remedy), reason)

    paragraphs = []
    for reason, meanings in by_reason:
        paragraphs.append(f"## {reason}")
        for remedy, places in meanings.values():
            label = f"*{', '.join(dict.fromkeys(places))}:* " if len(meanings) > 1 else ""
            fix = _fix(remedy)
            if (section := section_of_fix.get(fix, reason)) != reason:
                fix = f"\n\nSame fix as [{section}](#{section.lower()})."
            paragraphs.append(label + remedy.meaning + fix)
    return with_links("\n\n".join(paragraphs)) + "\n"


def with_links(text: str) -> str:
    """Replaces each sentence that many reasons share with a link to its explanation."""
    for sentence, link in _SAID_ONCE.items():
        text = text.replace(sentence, link)
    return text


def _meanings() -> dict[str, Meanings]:
    found: dict[str, Meanings] = defaultdict(dict)
    for chapter in chapters():
        for table in chapter.tables:
            for reason, remedy in table.reasons.items():
                _, places = found[reason].setdefault(remedy.meaning + _fix(remedy), (remedy, []))
                places.extend(_places(chapter.kinds, table.conditions))
    return found


def _places(kinds: list[str], conditions: list[str]) -> list[str]:
    if len(kinds) == 1 and len(conditions) == 1:
        return [f"{kinds[0]} ({conditions[0]})"]
    return kinds or ["Orders"]


def _fix(remedy: Remedy) -> str:
    text = ""
    if remedy.help:
        who = f"**{_WHO[remedy.who]}:** " if remedy.who else ""
        text += f"\n\n{who}{remedy.help.format_map(PLACEHOLDERS)}"
    if remedy.see:
        text += f" [Learn more]({remedy.see})."
    return text
