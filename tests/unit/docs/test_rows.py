"""The `row` marks of the tests agree with tests/rows.md. Marks are read from the source, so no test is imported."""

import ast
import re
from functools import cache

import pytest

from tests import ROOT

IDS = re.findall(r"^- \*\*(\w+)\*\* \S", (ROOT / "tests" / "rows.md").read_text(), re.M)


@pytest.fixture(scope="module")
@cache
def marked() -> dict[str, str]:
    """Each id in a mark, with one place where it is used."""
    return {
        ast.literal_eval(argument): f"{path.relative_to(ROOT)}:{node.lineno}"
        for path in (ROOT / "tests").rglob("test_*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == "row"
        if ast.unparse(node.func).endswith("mark.row")
        for argument in node.args
    }


def test_every_pytest_row_mark_names_an_id_in_rows_md(marked: dict[str, str]) -> None:
    assert {id_: place for id_, place in marked.items() if id_ not in IDS} == {}


def test_every_id_in_rows_md_is_marked_on_a_test(marked: dict[str, str]) -> None:
    assert [id_ for id_ in IDS if id_ not in marked] == []


def test_no_id_appears_twice_in_rows_md() -> None:
    assert [id_ for id_ in IDS if IDS.count(id_) > 1] == []
