"""Everything that the previous release offered is still there. The stored list is never edited."""

from pathlib import Path

from tests.support.upgrades.installing import PREVIOUS
from tests.unit.interface.interface import interface

NEW_TYPES = {("activity", "apply_service_rules")}
"""The types that the previous release lacks. Its workers fail them, so no status may depend on their first attempts."""
RELEASED = set((Path(__file__).with_name("releases") / f"{PREVIOUS}.txt").read_text().splitlines())


def test_everything_in_the_released_interface_still_exists() -> None:
    assert RELEASED
    assert sorted(RELEASED - interface()) == []


def test_the_previous_release_knows_every_activity_type_and_workflow_type_but_the_listed_ones() -> None:
    """During a rolling update, each release's workers get the other's activities."""

    def types(lines):
        return {tuple(line.split()[:2]) for line in lines if line.startswith(("activity ", "workflow "))}

    assert types(interface()) == types(RELEASED) | NEW_TYPES
