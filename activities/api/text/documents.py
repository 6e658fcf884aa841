"""Helps to read the YAML and JSON that users supply: it limits nesting and aliases, and explains common mistakes.

Without the limits, a few hundred bytes can keep a parser, or the code that walks its result, busy for hours.
"""

import json
import re
from typing import Any

import yaml

MAX_DEPTH = 100
MAX_ALIASED = 100_000
"""The number of keys and values that the aliases of one document may repeat."""

TOO_DEEP = f"is nested more than {MAX_DEPTH} levels deep"

SPECIAL_SPACE = re.compile("[\u00a0\u2000-\u200b\u202f\u3000]")
"""Characters that look like a space, or like nothing, in text that was copied from a web page."""
_MISPLACED_SPACE = re.compile(rf"""(?:[ \t-]*|[^#'":]*: *){SPECIAL_SPACE.pattern}""")
_FENCES = ("```", "~~~")


class TooComplex(ValueError):
    """A document exceeds a limit. The message follows the name of the file, and quotes none of its content."""


def describe_mistake(text: str, error: Exception | None = None, first_line: int = 1) -> str:
    """Names a common mistake in YAML that could not be used, and its fix. Returns "" if it finds none.

    The result has only a line number, because the line and the parser's `error` may contain a password.
    """
    mark = getattr(error, "problem_mark", None)
    for index, line in enumerate(re.split("\r\n?|\n", text)):
        place = f"line {first_line + index}"
        has_failed = mark is not None and mark.line == index
        # An indented fence is valid inside a block of text, such as a README in a ConfigMap.
        if (line.lstrip() if has_failed else line).startswith(_FENCES):
            return f"{place} is a Markdown code fence. Remove it"
        # YAML reads such a character as part of a key or value, so the parser fails on a later line or not at all.
        if _MISPLACED_SPACE.match(line):
            return f"{place} contains a no-break space or a similar character. Replace it with a normal space"
        if has_failed and (re.match(" *\t", line) or repr("\t") in str(getattr(error, "problem", ""))):
            return f"{place} has a tab. Replace it with spaces"
        if has_failed and isinstance(error, yaml.composer.ComposerError) and line.startswith("---"):
            return f"{place} starts a second YAML document. Merge both into one, without that `---`"
    return ""


class LimitedComposer(yaml.composer.Composer):
    """Raises TooComplex as soon as a document would exceed a limit with its aliases expanded."""

    def compose_document(self) -> yaml.Node | None:
        self._depth = 0
        self._aliased = 0
        return super().compose_document()

    def compose_node(self: Any, parent: yaml.Node | None, index: Any) -> yaml.Node:
        if self._depth >= MAX_DEPTH:
            raise TooComplex(TOO_DEEP)
        is_alias = self.check_event(yaml.AliasEvent)
        self._depth += 1
        node = super().compose_node(parent, index)
        if is_alias:
            self._count_aliased(node, self._depth)
        self._depth -= 1
        return node

    def _count_aliased(self, node: yaml.Node, depth: int) -> None:
        # A node gets its end mark once it is complete, so one without it contains the alias.
        if node.end_mark is None:
            raise TooComplex("has an alias that refers to itself")
        if depth > MAX_DEPTH:
            raise TooComplex(TOO_DEEP)
        self._aliased += 1
        if self._aliased > MAX_ALIASED:
            raise TooComplex(f"has aliases that expand to more than {MAX_ALIASED:,} values")
        if isinstance(node, yaml.CollectionNode):
            for entry in node.value:
                for child in entry if isinstance(node, yaml.MappingNode) else (entry,):
                    self._count_aliased(child, depth + 1)


class LimitedLoader(LimitedComposer, yaml.SafeLoader):
    def __init__(self, stream: str | bytes) -> None:
        yaml.SafeLoader.__init__(self, stream)


class LimitedDecoder(json.JSONDecoder):
    """Raises TooComplex for JSON that is nested too deeply."""

    def raw_decode(self, s: str, idx: int = 0) -> tuple[Any, int]:
        try:
            document, end = super().raw_decode(s, idx)
        except RecursionError:
            raise TooComplex(TOO_DEEP) from None
        _check_depth(document, 1)
        return document, end


def _check_depth(value: object, depth: int) -> None:
    if depth > MAX_DEPTH:
        raise TooComplex(TOO_DEEP)
    if isinstance(value, dict | list):
        for child in value.values() if isinstance(value, dict) else value:
            _check_depth(child, depth + 1)
