"""The tests that are expected to fail agree with the manual's known issues. Marks are read from the source."""

import ast
from functools import cache
from typing import NamedTuple

from tests import ROOT
from tests.support.pages import rows
from tests.support.stories import left_out

PAGES = ("limits.md", "how-to/take-access-away.md", "how-to/restore.md")


class Expected(NamedTuple):
    """A use of `xfail`. `test` is the function that it decorates, or else its place."""

    test: str
    options: dict[str | None, ast.expr]


@cache
def expected_failures() -> list[Expected]:
    found = []
    for path in (ROOT / "tests").rglob("*.py"):
        source = path.read_text()
        if "xfail" not in source:
            continue
        nodes = list(ast.walk(ast.parse(source)))
        decorated = {mark: node.name for node in nodes for mark in getattr(node, "decorator_list", ())}
        calls = {node.func: node for node in nodes if isinstance(node, ast.Call)}
        for node in nodes:
            if isinstance(node, ast.Attribute) and node.attr == "xfail":
                call = calls.get(node)
                options = {keyword.arg: keyword.value for keyword in call.keywords} if call else {}
                found.append(Expected(decorated.get(call, f"{path.relative_to(ROOT)}:{node.lineno}"), options))
    return found


def cases() -> list[str]:
    """Returns the first cell of each table row in the "Known issues" sections."""
    found = []
    for page in PAGES:
        section = (ROOT / "docs" / page).read_text().partition("\n## Known issues\n")[2].partition("\n## ")[0]
        found += [row[0] for row in rows(section) if row[0] not in ("Case", "---")]
    return found


def test_every_expected_failure_is_strict() -> None:
    lenient = [
        each.test for each in expected_failures() if getattr(each.options.get("strict"), "value", False) is not True
    ]
    assert lenient == []


def test_reasons_of_the_expected_failures_are_the_documented_known_issues() -> None:
    reasons = {getattr(each.options.get("reason"), "value", each.test) for each in expected_failures()}
    assert sorted(reasons) == sorted(cases())


def test_everything_that_the_random_stories_leave_out_names_an_expected_failure() -> None:
    tests = {each.test for each in expected_failures()}
    assert {each.test for each in left_out.ALL} - tests == set()
