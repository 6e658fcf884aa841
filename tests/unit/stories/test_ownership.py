"""Random stories: no foreign resource is lost, and no order leaves anything behind.

A failing story is printed line by line. Add its lines to `KNOWN` as a regression test.
"""

from __future__ import annotations

import pytest

from tests.support import clock
from tests.support.fakes.rules import VERSIONS
from tests.support.stories.known import KINDS, KNOWN, stories, undisturbed
from tests.support.stories.story import Story


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("kind", KINDS)
def test_order_is_served_when_no_fault_is_injected(kind: type[Story], version: str) -> None:
    """Otherwise the stories would prove nothing."""
    clock.run(undisturbed(kind(version)))


@pytest.mark.parametrize("name", KNOWN)
def test_scenario_that_once_exposed_a_bug_keeps_the_invariants(name: str) -> None:
    kind, korc, lines = KNOWN[name]
    clock.run(kind(korc).play([line.strip() for line in lines.splitlines()]))


@pytest.mark.parametrize("kind", KINDS)
def test_a_few_random_stories_keep_the_invariants(kind: type[Story]) -> None:
    stories(kind, KINDS[kind] // 4, derandomize=True)


@pytest.mark.parametrize("kind", KINDS)
def test_reproducible_random_stories_keep_the_invariants(kind: type[Story]) -> None:
    stories(kind, KINDS[kind], derandomize=True)


@pytest.mark.prove
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("kind", KINDS)
def test_many_fresh_random_stories_keep_the_invariants(kind: type[Story]) -> None:
    stories(kind, 10 * KINDS[kind], derandomize=False)
