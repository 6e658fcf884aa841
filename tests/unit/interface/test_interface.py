"""Everything that a release offered is still there. The stored lists are never edited."""

from __future__ import annotations

from pathlib import Path

from tests.unit.interface.interface import interface


def test_everything_in_a_released_interface_still_exists() -> None:
    files = Path(__file__).with_name("releases").glob("*.txt")
    released = {line for file in files for line in file.read_text().splitlines()}
    assert released
    assert sorted(released - interface()) == []
