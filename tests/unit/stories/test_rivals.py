"""Orders that compete, depend on each other or are replaced: the product's steps against the fakes."""

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from tests.support.stories.story import ready
from tests.support.stories.tenants import story_test
from tests.support.world import run


@story_test
async def test_of_two_orders_whose_probes_both_find_nothing_only_the_first_gets_a_project(story):
    refs = [await story.world.order(name, "atlas") for name in ("first", "second")]
    for ref in refs:
        await story.world.reconcile(ref)
    await story.korc.turn()
    for ref in refs:
        await story.world.reconcile(ref)
    assert [story.world.project_of(ref) in await story.world.names() for ref in refs] == [True, False]
    assert await story.world.reason(refs[1]) == "ProjectCollision"


@pytest.mark.parametrize("part", ["user", "project", "role"])
@story_test
async def test_deleted_order_keeps_its_children_while_other_orders_refer_to_it(story, part):
    ref = story.part("one", part)
    await story.delete_order(ref)
    removal = await story.world.torn_down(ref)
    assert [verdict.reason.startswith("ReferencedBy") for verdict in removal.blockers] == [True]
    leaving = [name for (_, _, name), live in story.admin.objects.items() if "deletionTimestamp" in live["metadata"]]
    assert leaving == [ref.name]
    assert ready(await story.world.live(story.part("one", "credential")))


@story_test
async def test_a_step_of_an_order_that_was_replaced_meanwhile_writes_nothing(story):
    ref = await story.world.order("replaced")
    inputs, before = await story.world.inputs(ref), await story.world.names()
    await story.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"metadata": {"finalizers": None}})
    await story.world.delete(ref)
    await story.world.order("replaced")
    with pytest.raises(ApplicationError, match="no longer exists"):
        await run(story.world.steps.provision_project, inputs)
    assert await story.world.names() == before
