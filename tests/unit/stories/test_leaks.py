"""The status confirms the end of a leaked credential only after the system behind it has shown that."""

import pytest

from tests.support.stories.databases import Databases
from tests.support.stories.known import in_memory
from tests.support.stories.leaks import live, rotate_now
from tests.support.stories.story import ready
from tests.support.stories.tenants import story_test
from tests.support.stories.vhosts import Vhosts


@pytest.mark.parametrize("gateway", ["404", "503"])
@story_test
async def test_revocation_is_not_confirmed_while_keystone_may_still_have_the_credential(story, gateway):
    ref = story.part("one", "credential")
    await story.turns(20, 1)
    leaked_id = (await story.world.live(ref))["status"]["credentialID"]
    leaked = await rotate_now(story, ref)
    while (await live(story, ref)).generation == leaked:
        await story.turns(1, 2)
    await story.gateway_answers(gateway)
    await story.turns(10, 2)
    assert leaked_id in story.keystone.rows
    assert (await live(story, ref)).revoked_generation == 0
    await story.keystone_answers()
    await story.rests()
    assert leaked_id not in story.keystone.rows
    assert (await live(story, ref)).revoked_generation == leaked


@in_memory(Vhosts)
async def test_revocation_is_not_confirmed_while_the_broker_is_down(story):
    await story.is_placed("one")
    await story.turns(7, 1)
    leaked = await rotate_now(story, story.one)
    while (await live(story, story.one)).generation == leaked:
        await story.turns(1, 2)
    await story.is_scaled_down()
    await story.turns(5, 2)
    assert (await live(story, story.one)).revoked_generation == 0
    await story.broker_is_back()
    await story.rests()
    assert (await live(story, story.one)).revoked_generation == leaked
    assert await story.child("BrokerUser", leaked) is None


@in_memory(Databases)
async def test_revocation_is_not_confirmed_while_mariadb_is_down(story):
    ref = story.ref("one")
    await story.is_placed("one")
    await story.turns(10)
    await story.mariadb_stops()
    leaked = await rotate_now(story, ref)
    await story.turns(3, 2)
    assert (await live(story, ref)).revoked_generation == 0
    await story.mariadb_answers()
    await story.rests()
    assert (await live(story, ref)).revoked_generation == leaked
    assert ready(await story.world.live(ref))
