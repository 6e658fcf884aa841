"""Access that was taken away is gone, and no tenant gets another's: the product's steps against the fakes."""

import inspect

import pytest

from tests.support import clock
from tests.support.fakes.rules import V2_6, VERSIONS
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants
from tests.support.tenants import prefix
from workflows.api.kinds import KORC_USER


def story_test(test):
    """Runs the test on the virtual clock, once the first tenant is Ready."""

    async def run(story, **parameters):
        await story.begins()
        await test(story, **parameters)
        await story.admin.close()

    def wrapper(**parameters):
        clock.run(run(Tenants(V2_6), **parameters))

    signature = inspect.signature(test)
    wrapper.__signature__ = signature.replace(parameters=list(signature.parameters.values())[1:])
    return wrapper


async def reported(story, ref):
    """Reason and message of the first condition that is False, or of Ready."""
    conditions = await story.world.conditions(ref)
    overall = conditions.pop("Ready")
    worst = next((each for each in conditions.values() if each["status"] != "True"), overall)
    return worst["reason"], worst["message"]


def play(*lines, korc=V2_6):
    clock.run(Tenants(korc).play(lines))


# -- interim names ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("korc", VERSIONS)
def test_a_user_with_the_name_of_another_orders_child_is_not_adopted(korc):
    play(
        "the second tenant orders a user under the name of the service's child; a minute passes",
        "the service is placed; a minute passes",
        korc=korc,
    )


@pytest.mark.parametrize("name", ["c5c3-new-1", " C5C3-NÉW-1"])
@story_test
async def test_no_order_gets_an_interim_name(story, name):
    user, project = story.part("two", "user"), story.part("two", "project")
    await story.order(user, userName=name)
    await story.order(project, projectName=name)
    await story.order(story.service, account={"userName": name, "adopt": True, "project": {"name": "one-project"}})
    await story.turns(6)
    for ref in (user, project, story.service):
        reason, message = await reported(story, ref)
        assert reason.endswith("Collision")
        assert "'c5c3-new-', which is reserved" in message
    assert (story.keystone.names("User"), story.keystone.names("Project")) == (["one-user"], ["one-project"])


async def begun_by_an_earlier_release(story):
    """A tenant has a user under the name of the service's User, and that User has no name yet. Returns both names."""
    await story.user_is_named("the name of the service's child")
    await story.turns(8)
    await story.service_is_placed()
    child = f"{prefix(story.service)}user"
    while await story.admin.get(KORC_USER, story.plane, child) is None:
        await story.turns(1)
    await story.admin.patch(KORC_USER, story.plane, child, {"spec": {"resource": {"name": None}}})
    return child, story.keystone.id_of("User", child)


@pytest.mark.parametrize("adopted", [False, True])
@story_test
async def test_a_nameless_user_of_an_earlier_release_never_keeps_a_tenants_user(story, adopted):
    child, theirs = await begun_by_an_earlier_release(story)
    await (story.korc.turn() if adopted else story.world.reconcile(story.service))
    await story.turns(16)
    live = await story.world.live(story.service)
    assert ready(live)
    assert live["status"]["account"]["userID"] == story.keystone.id_of("User", "billing") != theirs
    assert story.keystone.id_of("User", child) == theirs
    await story.holds_in_the_end()


@story_test
async def test_orders_that_share_a_user_both_report_it_and_the_last_one_deletes_it(story):
    child, shared = await begun_by_an_earlier_release(story)
    await story.korc.turn()
    named = {"metadata": {"annotations": {"c5c3.io/keystone-id": shared}}, "spec": {"resource": {"name": "billing"}}}
    await story.admin.patch(KORC_USER, story.plane, child, named)
    await story.korc.turn()
    story.keystone.trespasses.clear()
    tenant, password = story.part("two", "user"), story.keystone.rows[shared].secret
    await story.edit(tenant, passwordGeneration=2)
    await story.turns(6)
    for ref in (tenant, story.service):
        reason, message = await reported(story, ref)
        assert (reason, "was given to two orders" in message) == ("ServiceAccountCollision", True)
    assert story.keystone.rows[shared].secret == password

    story.delivered.clear()
    await story.delete_order(tenant)
    await story.turns(8)
    assert await story.world.find(tenant) is None
    assert shared in story.keystone.rows
    assert (await reported(story, story.service))[0] == "ServiceAccountCollision", "the tenant still has the password"

    story.keystone.rows[shared].maker = f"User {child}"
    await story.delete_order(story.service)
    await story.turns(10)
    assert shared not in story.keystone.rows
