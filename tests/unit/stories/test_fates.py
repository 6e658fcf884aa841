"""A teardown's results say whether the order's data was kept or deleted, and why."""

import pytest

from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.known import in_memory
from tests.support.stories.projects import Projects
from tests.support.stories.vhosts import Vhosts

POLICIES = pytest.mark.parametrize(("policy", "verb"), [("Retain", "kept"), ("Delete", "deleted")])


async def fates_of_deletion(story, ref):
    fates = []

    def recording(activity):
        async def run(*arguments):
            result = await activity(*arguments)
            fates.extend(getattr(result, "data", ()))
            return result

        return run

    activities = story.world.steps.activities
    activities.update({name: recording(activity) for name, activity in activities.items()})
    await story.delete_order(ref)
    await story.turns(16, 1)
    assert await story.world.find(ref) is None
    return list(dict.fromkeys(fates))


async def provisioned(story, **spec):
    await story.place("one")
    await story.edit(ref := story.ref("one"), **spec)
    await story.turns(14, 1)
    return ref, (await story.find("one"))["status"]


@POLICIES
@in_memory(Projects)
async def test_project_is_named_with_its_id(story, policy, verb):
    ref, status = await provisioned(story, deletionPolicy=policy)
    (fate,) = await fates_of_deletion(story, ref)
    assert fate.startswith(f"{verb} project ")
    assert fate.endswith(f"({status['projectID']}), because its order has deletionPolicy: {policy}")


@in_memory(Projects)
async def test_assignment_is_named_if_it_overrides_the_order(story):
    ref, _ = await provisioned(story, deletionPolicy="Delete")
    await story.edit_plane(namespaceAssignments=[{"namespace": story.tenant, "retainProjects": True}])
    (fate,) = await fates_of_deletion(story, ref)
    assert (fate.split()[0], fate.endswith("its namespace assignment has retainProjects")) == ("kept", True)


@POLICIES
@in_memory(Databases)
async def test_schema_is_named(story, policy, verb):
    ref, _ = await provisioned(story, deletionPolicy=policy)
    expected = f"{verb} schema {SCHEMA!r}, because its order has deletionPolicy: {policy}"
    assert await fates_of_deletion(story, ref) == [expected]


@POLICIES
@in_memory(Vhosts)
async def test_vhost_is_named(story, policy, verb):
    ref, status = await provisioned(story, deletionPolicy=policy)
    expected = f"{verb} vhost {status['vhost']!r}, because its order has deletionPolicy: {policy}"
    assert await fates_of_deletion(story, ref) == [expected]
