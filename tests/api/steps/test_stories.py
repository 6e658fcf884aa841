"""The stories on a real API server, which adds schemas, admission, rights and the real garbage collector."""

import pytest

from tests.support import clock
from tests.support.fakes.rules import V3
from tests.support.stories.databases import Databases
from tests.support.stories.known import KINDS, KNOWN, play_seed, undisturbed
from tests.support.stories.projects import Projects
from tests.support.stories.story import Story
from tests.support.world import World

pytestmark = pytest.mark.real_server

ON_A_REAL_SERVER = (Projects, Databases)


@pytest.mark.parametrize("kind", ON_A_REAL_SERVER)
def test_order_is_served_on_a_real_api_server_when_no_fault_is_injected(kind: type[Story], world: World) -> None:
    clock.run(undisturbed(kind(V3, world)))


@pytest.mark.prove
@pytest.mark.parametrize("name", KNOWN)
def test_regression_scenarios_keep_the_invariants_on_a_real_api_server(name: str, world: World) -> None:
    kind, korc, lines = KNOWN[name]
    clock.run(kind(korc, world).play([line.strip() for line in lines.splitlines()]))


@pytest.mark.prove
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("kind", ON_A_REAL_SERVER)
def test_random_scenarios_keep_the_invariants_on_a_real_api_server(kind: type[Story], world: World) -> None:
    for seed in range(KINDS[kind]):
        play_seed(kind, seed, world)
