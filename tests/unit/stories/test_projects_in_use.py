"""A project that a KeystoneProject or a KeystoneService has created stays while something or somebody uses it."""

from unittest import mock

import pytest

from activities.api.kubernetes.kinds import EVENT
from activities.api.planes.plane_spec import QuotaUsage
from activities.keystone.deletion import confirmation
from activities.keystone.steps import projects
from tests.support.stories.sample_orders import project, service
from tests.support.stories.story import Story, ready
from tests.support.stories.tenants import story_test

BOTH_KINDS = pytest.mark.parametrize("place", [project, service])


class Cinder:
    """Replaces the requests for a project's usage. `volumes` is a number, or an error."""

    def __init__(self, volumes):
        self.volumes = volumes

    async def read_quotas(self, *_):
        return {"volume": self.volumes if isinstance(self.volumes, str) else {"volumes": QuotaUsage(10, self.volumes)}}

    def serving(self):
        return mock.patch.object(projects, "read_quotas", self.read_quotas)


async def provisioned(story, place):
    """Returns the order and the ID of its project."""
    story.holds = lambda: Story.holds(story)
    await story.edit_plane(quotaEndpoints={"volume": "https://cinder.example.com/v3"})
    ref = await place(story)
    await story.turns(14)
    assert ready(await story.world.live(ref))
    return ref, story.keystone.id_of("Project", "billing" if place is service else ref.name)


async def deleted(story, ref):
    await story.world.delete(ref)
    await story.turns(24, 10)
    assert await story.world.find(ref) is None


async def events(story):
    return {each["reason"]: each["message"] for each in (await story.admin.list(EVENT, story.plane))["items"]}


@pytest.mark.parametrize(("volumes", "cause"), [(0, ""), (2, "in use (volumes: 2)"), ("503", "could not be checked")])
@pytest.mark.parametrize("removal", ["order", "account"])
@story_test
async def test_services_project_stays_unless_it_is_known_to_be_empty(story, removal, volumes, cause):
    ref, id_ = await provisioned(story, service)
    with Cinder(volumes).serving():
        await (story.world.delete(ref) if removal == "order" else story.edit(ref, account=None))
        await story.turns(8, 5)
        assert "billing" not in story.keystone.names("User"), "no revocation waits for the usage"
        await story.turns(24, 10)
    live = await story.world.find(ref)
    assert ready(live) if removal == "account" else live is None
    assert (id_ in story.keystone.rows) == bool(cause)
    assert cause in (await events(story))["RetainingProject" if cause else "DeletingProject"]


@pytest.mark.parametrize("is_paused", [False, True])
@story_test
async def test_services_project_stays_under_retain_projects_even_after_the_assignment_is_removed(story, is_paused):
    ref, id_ = await provisioned(story, service)
    await story.world.annotate(ref, "c5c3.io/paused", "true" if is_paused else None)
    await story.edit_plane(namespaceAssignments=[{"namespace": ref.namespace, "retainProjects": True}])
    await story.turns(2)
    await story.edit_plane(namespaceAssignments=[])
    await story.world.annotate(ref, "c5c3.io/paused", None)
    with Cinder(0).serving():
        await deleted(story, ref)
    assert id_ in story.keystone.rows


@story_test
async def test_services_project_stays_for_another_service_and_a_recreated_order_learns_how_to_use_it(story):
    ref, id_ = await provisioned(story, service)
    other = ref.model_copy(update={"name": "metering"})
    await story.order(other, account={"project": {"name": "billing"}})
    for _ in range(14):
        await story.world.reconcile(other)
        await story.turns(1)
    with Cinder(0).serving():
        await deleted(story, ref)
    assert id_ in story.keystone.rows
    await service(story)
    await story.turns(14)
    assert "project.create set to false" in (await story.world.conditions(ref))["AccountReady"]["message"]


@BOTH_KINDS
@pytest.mark.parametrize("volumes", [0, 1])
@story_test
async def test_usage_is_read_again_before_a_survivor_is_deleted(story, place, volumes):
    ref, id_ = await provisioned(story, place)

    def is_deleting():
        children = (live for live in story.admin.objects.values() if live["kind"] == "Project")
        return any(
            live.get("status", {}).get("id") == id_ and "deletionTimestamp" in live["metadata"] for live in children
        )

    with (cinder := Cinder(0)).serving():
        await story.world.delete(ref)
        while not is_deleting():
            await story.turns(1, 1)
        await story.gateway_answers("404")
        await story.turns(6)
        assert id_ in story.keystone.rows
        cinder.volumes = volumes
        await story.keystone_answers()
        await story.turns(30, 10)
    assert (await story.world.find(ref), id_ in story.keystone.rows) == (None, bool(volumes))
    assert not any(confirmation.HELPER in name for _, _, name in story.admin.objects)
