"""A gateway's 404 makes K-ORC 3 drop an ID. That creates no second resource, and adopts no foreign one."""

from copy import deepcopy

import pytest

from activities.keystone.children import adoption
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.rules import V3, VERSIONS
from tests.support.stories import left_out
from tests.support.stories.entries import Entries, endpoints
from tests.support.stories.known import in_memory
from tests.support.stories.leaks import rotate_now
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.sample_orders import service, user
from tests.support.stories.story import Story, ready
from tests.support.stories.tenants import story_test

AT_ONCE = "is deleted as the 404s begin"
ENDINGS = ("stays", "is deleted during the 404s")


def without_excuses(story, korc=V3):
    story.korc.version = korc
    story.left_out -= {left_out.REMADE_BY_KORC}
    story.holds = lambda: Story.holds(story)


def begin_404s_after(story, requests):
    story.keystone.stops_after, story.keystone.gateway = requests, 404


async def begin_404s_at(story, is_due):
    """Lets the order work until a child's spec has a change that K-ORC has not seen yet."""
    for _ in range(20):
        await story.turns(1, 1)
        if any(is_due(live["kind"], live["spec"]["resource"], live) for live in managed_children(story)):
            await story.gateway_answers("404")
            return
    raise AssertionError("the order has not written the change")


def managed_children(story):
    return [live for live in story.admin.objects.values() if "resource" in live.get("spec", ()) and "status" in live]


async def ends_without_leftovers(story, ref, before, ending):
    if ending != AT_ONCE:
        await story.turns(5, 2)
    if ending != "stays":
        await story.world.delete(ref)
        await story.turns(4, 2)
    story.keystone.stops_after = None
    await story.keystone_answers()
    if ending == "stays":
        for _ in range(30):
            await story.turns(1, 10)
            if ready(live := await story.world.live(ref)):
                break
        assert ready(live), live["status"]["conditions"]
        await story.world.delete(ref)
    for _ in range(30):
        await story.turns(1, 10)
        if (live := await story.world.find(ref)) is None:
            break
    assert live is None, live["status"]["conditions"]
    assert story.keystone.rows == before


@pytest.mark.parametrize("korc", VERSIONS)
@pytest.mark.parametrize("ending", [*ENDINGS, AT_ONCE])
@pytest.mark.parametrize(("place", "kind"), [(user, "User"), (service, "User"), (service, "Service")])
@story_test
async def test_404s_that_begin_before_the_rename_create_no_second_resource(story, place, kind, ending, korc):
    def is_being_renamed(found, declared, live):
        name = live["status"].get("resource", {}).get("name", "")
        return found == kind and name.startswith(adoption.INTERIM) and declared["name"] != name

    without_excuses(story, korc)
    before = deepcopy(story.keystone.rows)
    ref = await place(story)
    await begin_404s_at(story, is_being_renamed)
    await ends_without_leftovers(story, ref, before, ending)


@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize(
    ("place", "requests"), [*((user, each) for each in range(0, 10, 2)), *((service, each) for each in range(2, 50, 4))]
)
@story_test
async def test_nothing_is_left_whenever_the_404s_begin_during_a_creation(story, place, requests, ending):
    without_excuses(story)
    before = deepcopy(story.keystone.rows)
    begin_404s_after(story, requests)
    ref = await place(story)
    await story.turns(10, 1)
    await ends_without_leftovers(story, ref, before, ending)


@in_memory(Entries)
async def test_404s_that_begin_before_an_endpoint_gets_its_new_url_create_no_second_endpoint(story):
    without_excuses(story)
    await story.is_placed("one")
    await story.turns(12)
    (id_,) = story.keystone.list("Endpoint", {})
    await story.edit(story.one, endpoints=endpoints("public", host="moved.example.org"))
    await begin_404s_at(story, lambda kind, declared, _: "moved" in declared.get("url", ""))
    await story.turns(5, 2)
    await story.keystone_answers()
    await story.turns(20)
    assert (
        story.keystone.list("Endpoint", {})
        == story.keystone.list("Endpoint", endpoints("public", host="moved.example.org")[0])
        == [id_]
    )
    assert ready(await story.world.live(story.one))


async def drop_id_in_a_rotation(story, turns):
    """Returns the ID of the first tenant's user, which K-ORC has dropped."""
    without_excuses(story)
    id_ = story.keystone.id_of("User", "one-user")
    await rotate_now(story, story.part("one", "user"))
    await begin_404s_at(story, lambda kind, declared, _: declared.get("passwordRef", "").endswith("v2"))
    await story.turns(turns, 2)
    return id_


@story_test
async def test_user_that_takes_the_name_during_the_404s_is_not_adopted(story):
    story.keystone.remove(await drop_id_in_a_rotation(story, 5))
    foreign = story.keystone.add("User", "one-user", maker=SOMEBODY, enabled=False)
    await story.keystone_answers()
    await story.turns(20)
    assert (story.keystone.rows[foreign].fields["enabled"], story.keystone.trespasses) == (False, [])
    assert not ready(await story.world.live(story.part("one", "user")))


@story_test
async def test_revoke_that_begins_with_the_404s_disables_the_user_and_not_its_later_namesake(story):
    own = await drop_id_in_a_rotation(story, 0)
    revocation = Revoked(story)
    await revocation.take(4)
    story.keystone.rows[own].fields["name"] = "renamed"
    story.keystone.add("User", "one-user", maker=SOMEBODY)
    await story.keystone_answers()
    await revocation.passes()
    assert story.keystone.trespasses == []
