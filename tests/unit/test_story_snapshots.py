"""A copied beginning equals one that was played, and no test can change it for the next."""

import asyncio
import time

import pytest

from tests.support import clock
from tests.support.fakes.rules import V2_6
from tests.support.stories import snapshots
from tests.support.stories.planes import EditedPlane
from tests.support.stories.tenants import Tenants


@pytest.mark.parametrize("kind", [Tenants, EditedPlane])
def test_each_copy_continues_like_a_story_that_was_played(kind: type[Tenants]) -> None:
    states = []

    async def replace_the_tenant(story: Tenants) -> None:
        await story.delete("one")
        await story.is_placed("two")
        await story.turns(6)
        versions = {place: live["metadata"]["resourceVersion"] for place, live in story.admin.objects.items()}
        states.append((time.monotonic(), versions, list(story.keystone.rows)))

    async def play() -> None:
        story = kind(V2_6)
        await story.begins()
        await replace_the_tenant(story)
        await story.close()

    clock.run(play())
    snapshots.run_begun(kind, replace_the_tenant)
    snapshots.run_begun(kind, replace_the_tenant)
    assert snapshots._snapshot(kind)
    assert states[0] == states[1] == states[2]


def test_beginning_that_leaves_a_timer_is_played_for_each_test() -> None:
    class Timed(Tenants):
        async def begins(self) -> None:
            asyncio.get_running_loop().call_later(5, self.disabled.add, "later")

    async def wait(story: Timed) -> None:
        await asyncio.sleep(6)
        assert story.disabled == {"later"}

    snapshots.run_begun(Timed, wait)
