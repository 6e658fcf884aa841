"""Everything that a release offered is still there. The stored lists are never edited."""

from __future__ import annotations

from pathlib import Path

from tests.support.upgrades.installing import PREVIOUS
from tests.unit.interface.interface import interface

NEW_TYPES: set[tuple[str, str]] = set()
"""The types that the previous release lacks. For each, `tests/prove/test_upgrade.py` has a rollback with open runs."""


def test_everything_in_a_released_interface_still_exists() -> None:
    files = Path(__file__).with_name("releases").glob("*.txt")
    released = {line for file in files for line in file.read_text().splitlines()}
    assert released
    assert sorted(released - interface()) == []


def test_the_previous_release_knows_every_activity_type_and_workflow_type_but_the_listed_ones() -> None:
    """After a rollback its workers get our open runs. tests/e2e/outages/test_upgrade.py has them replay those."""
    known = (Path(__file__).with_name("releases") / f"{PREVIOUS}.txt").read_text().splitlines()

    def types(lines):
        return {tuple(line.split()[:2]) for line in lines if line.startswith(("activity ", "workflow "))}

    assert types(interface()) == types(known) | NEW_TYPES
