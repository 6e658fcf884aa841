"""Random stories: no foreign resource is lost, and no order leaves anything behind.

The seeds count up from zero, and none is skipped. `make explore` tries fresh ones. Each story that has failed goes into
`KNOWN` once it is fixed, or else into `test_limits.py`.
"""

import os
import re
import subprocess
import sys

import pytest

from tests import ROOT
from tests.support import clock
from tests.support.fakes.rules import VERSIONS
from tests.support.stories.known import KINDS, KNOWN, play_seed, undisturbed
from tests.support.stories.story import Story

_CHEAPEST = "Projects|Databases|Services|Tenants|Groups|Vhosts|Entries|VhostTwins|(Intruded|Restarted)Databases"
QUICK = [kind for kind in KINDS if re.fullmatch(_CHEAPEST, kind.__name__)]
"""The kinds whose first random story runs in `make test`: the cheapest of each family."""


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("kind", KINDS)
def test_order_is_served_when_no_fault_is_injected(kind: type[Story], version: str) -> None:
    """Otherwise the stories would prove nothing."""
    clock.run(undisturbed(kind(version)))


@pytest.mark.parametrize("name", KNOWN)
def test_scenario_that_once_exposed_a_bug_keeps_the_invariants(name: str) -> None:
    kind, korc, lines = KNOWN[name]
    clock.run(kind(korc).play([line.strip() for line in lines.splitlines()]))


@pytest.mark.parametrize(("kind", "seed"), [(kind, 0) for kind in QUICK])
def test_a_few_random_stories_keep_the_invariants(kind, seed):
    play_seed(kind, seed)


@pytest.mark.parametrize(
    ("kind", "seed"), [(kind, seed) for kind in KINDS for seed in range(kind in QUICK, KINDS[kind])]
)
def test_more_random_stories_keep_the_invariants(kind, seed):
    play_seed(kind, seed)


@pytest.mark.prove
@pytest.mark.timeout(900)
@pytest.mark.parametrize("batch", [1, 2])
@pytest.mark.parametrize("kind", KINDS)
def test_many_random_stories_keep_the_invariants(kind, batch):
    for seed in range(batch * KINDS[kind], (batch + 1) * KINDS[kind]):
        play_seed(kind, seed)


_DIGESTS = """
import hashlib
from tests.support import clock
from tests.support.stories.known import KINDS, draw

for kind in KINDS:
    korc, lines = draw(kind, 0)
    story, digest = kind(korc), hashlib.sha256()

    def recording(method, resource, *place, request=story.admin._request, **options):
        digest.update(repr((method, resource.kind, place)).encode())
        return request(method, resource, *place, **options)

    story.admin._request = recording
    clock.run(story.play(lines))
    print(kind.__name__, digest.hexdigest())
"""


@pytest.mark.prove
def test_story_makes_the_same_requests_with_any_hash_seed():
    first, second = (
        subprocess.check_output([sys.executable, "-c", _DIGESTS], env=os.environ | {"PYTHONHASHSEED": seed}, cwd=ROOT)
        for seed in "12"
    )
    assert first.splitlines() == second.splitlines()
