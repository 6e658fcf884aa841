"""Parses documentation pages: fenced blocks, tables, links and headings."""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from tests import ROOT

_FENCE = re.compile(r"^(?P<bar>```+)(?P<lang>[^\n`]*)\n(?P<text>.*?)^(?P=bar)[ ]*$", re.M | re.S)
_LIST_FENCE = re.compile(r"^(?P<indent> +)(?P<bar>```+)(?P<lang>[^\n`]*)\n(?P<text>.*?)^ +(?P=bar)[ ]*$", re.M | re.S)
_MARKER = re.compile(r"<!-- (?P<word>not run|fragment)(?:: (?P<why>[^>]+?))? -->\s*\Z")
_FILE_NAME = re.compile(r"# ([\w.-]+\.yaml)\n")
_WHOLE_PAGE = re.compile(r"\A<!-- commands not run: (?P<why>[^>]+?) -->")


def pages() -> list[Path]:
    """Every page of the documentation, and those at the top of the repository."""
    names = ("README", "CONTRIBUTING", "CHANGELOG", "SECURITY", "ADVISORIES", "EARLIER_UPGRADES")
    top = [ROOT / f"{name}.md" for name in names]
    return [*top, *sorted((ROOT / "docs").rglob("*.md"))]


@dataclass(frozen=True)
class Block:
    """A fenced block.

    excused  the reason for not running or applying it, or None
    output   for an `sh` block, the `text` block that comes next and shows its output
    """

    page: Path
    line: int
    language: str
    text: str
    excused: str | None
    output: Block | None = None

    def __str__(self) -> str:
        return f"{os.path.relpath(self.page, ROOT)}:{self.line}"


def blocks(page: Path, language: str) -> list[Block]:
    """Returns the page's blocks of that language, in order."""
    return [block for block in _all_blocks(page) if block.language == language]


def blocks_under(page: Path, heading: str, language: str) -> list[Block]:
    """Returns the blocks between this heading and the next one of any level."""
    lines = page.read_text().splitlines()
    headings = [number for number, line in enumerate(lines, 1) if re.match(r"#{2,} ", line)]
    (first,) = [number for number in headings if lines[number - 1].lstrip("# ") == heading]
    end = min((number for number in headings if number > first), default=len(lines) + 1)
    return [block for block in blocks(page, language) if first < block.line < end]


def commands_under(page: Path, heading: str) -> list[str]:
    return [block.text for block in blocks_under(page, heading, "sh")]


def steps(page: Path) -> list[Block]:
    """Returns the `sh` blocks that a reader runs.

    A `yaml` block that begins with a line such as `# user.yaml` is a file that the reader saves. The command that
    saves it is put in front of the next `sh` block.
    """
    to_run = []
    save_files = ""
    for block in _all_blocks(page):
        file_name = _FILE_NAME.match(block.text)
        if block.language == "yaml" and file_name:
            save_files += f"cat > {file_name[1]} <<'END_OF_FILE'\n{block.text}END_OF_FILE\n"
        elif block.language == "sh" and not block.excused:
            to_run.append(replace(block, text=save_files + block.text))
            save_files = ""
    return to_run


def _all_blocks(page: Path) -> list[Block]:
    text = page.read_text()
    whole = _WHOLE_PAGE.match(text)
    found: list[Block] = []
    for fence in sorted([*_FENCE.finditer(text), *_LIST_FENCE.finditer(text)], key=lambda each: each.start()):
        marker = _MARKER.search(text[: fence.start()])
        excused = whole["why"] if whole else marker and (marker["why"] or marker["word"])
        line = text.count("\n", 0, fence.start()) + 1
        indent = fence.groupdict().get("indent") or ""
        body = re.sub(f"^{indent}", "", fence["text"], flags=re.M)
        block = Block(page, line, fence["lang"].strip(), body, excused)
        if block.language == "text" and found and found[-1].language == "sh":
            found[-1] = replace(found[-1], output=block)
        found.append(block)
    return found


def prose(page: Path) -> str:
    """The page without its fenced blocks."""
    return _LIST_FENCE.sub("", _FENCE.sub("", page.read_text()))


def links(page: Path) -> Iterator[str]:
    """The targets of the page's links and images."""
    bare = re.sub(r"`[^`]*`", "", prose(page))
    yield from re.findall(r"\]\(([^)\s]+)\)", bare)


def anchors(page: Path) -> set[str]:
    """The anchors of its headings, as GitHub and MyST make them, and those that reworded headings have kept."""
    found = re.findall(r"^#{1,6} (.+)$", prose(page), re.M)
    slugs = [re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-") for heading in found]
    return {*slugs, *re.findall(r'<a id="([\w-]+)">', prose(page))}


def documented_reasons() -> dict[str, str]:
    """Returns the text of each section of reasons.md, by its reason."""
    _, *parts = re.split(r"^## (\w+)\n", (ROOT / "docs" / "reasons.md").read_text(), flags=re.M)
    reasons, texts = parts[::2], parts[1::2]
    assert len(set(reasons)) == len(reasons), "a reason has two sections"
    return dict(zip(reasons, texts, strict=True))


def rows(text: str) -> Iterator[list[str]]:
    """The rows of a table, head and rule left out, as cells."""
    lines = [line for line in text.splitlines() if line.startswith("|")]
    for line in lines:
        yield [cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
