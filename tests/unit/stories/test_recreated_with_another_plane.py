"""An order that is created again with another `controlPlaneRef` still belongs to its children's ControlPlane."""

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT
from activities.api.orders.requests import LAST_RESYNC
from activities.api.planes.controlplane import PAUSED
from activities.keystone.projects import RETENTION_RECORD
from tests.support.registry import REGISTRY
from tests.support.stories import targets
from tests.support.stories.databases import Databases
from tests.support.stories.edge_team import SHOP, SPECS, team_test
from tests.support.stories.entries import Entries
from tests.support.stories.snapshots import begun_test
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, story_test
from tests.support.stories.vhosts import Vhosts
from tests.support.world import run


async def recreate(story, ref, plane, *, with_finalizer=False, **changes):
    spec = (await story.world.live(ref))["spec"]
    await targets.write(story, ref, {"metadata": {"finalizers": None}})
    await story.world.delete(ref)
    await story.order(ref, **spec | changes | {"controlPlaneRef": {"name": plane, "namespace": story.plane}})
    if with_finalizer:
        await targets.write(story, ref, {"metadata": {"finalizers": [REGISTRY[ref.kind].finalizer]}})


async def add_second_plane(story):
    """It assigns the same namespaces, without `retainProjects`."""
    plane = await story.admin.get(CONTROL_PLANE, story.plane, "cp")
    await story.admin.create(
        CONTROL_PLANE, {"metadata": {"namespace": story.plane, "name": "two"}, "spec": plane["spec"]}
    )
    await story.admin.patch(CONTROL_PLANE, story.plane, "two", {"status": plane["status"]}, sub="status")
    await story.world.supply("two")


async def retain_projects(story):
    entries = (await story.admin.get(CONTROL_PLANE, story.plane, "cp"))["spec"]["namespaceAssignments"]
    await story.edit_plane(namespaceAssignments=[{**entry, "retainProjects": True} for entry in entries])


@story_test
async def test_project_is_retained_by_its_own_control_plane_although_the_order_names_a_missing_one(story: Tenants):
    ref = story.part("one", "project")
    await story.world.annotate(ref, PAUSED, "true")
    await retain_projects(story)
    await recreate(story, ref, "nope", with_finalizer=True)
    await story.delete("one")
    await story.rests()
    assert await story.world.find(ref) is None
    assert story.keystone.list("Project", {"name": ref.name})


@pytest.mark.parametrize(
    ("kind", "changes"), [(Entries, {}), (Vhosts, {}), (Databases, {}), (Databases, {"databaseName": "other"})]
)
def test_teardown_belongs_to_the_control_plane_that_the_children_record(kind, changes):
    async def test(story):
        ref = story.ref("one")
        await story.is_placed("one")
        await story.rests()
        assert ready(await story.world.live(ref))
        await recreate(story, ref, "nope", with_finalizer=True, **changes)
        await story.world.delete(ref)
        assert (await run(story.world.orders.examine, ref)).plane.metadata.name == "cp"
        await story.rests()
        assert await story.world.find(ref) is None
        assert not story.logins()
        assert not story.made_for_orders()

    begun_test(kind, test)()


@story_test
async def test_service_that_names_a_missing_control_plane_is_torn_down_by_its_own(story: Tenants):
    await story.service_is_placed()
    await story.rests()
    await recreate(story, story.service, "nope", with_finalizer=True)
    await story.world.delete(story.service)
    assert (await run(story.world.orders.examine, story.service)).plane.metadata.name == "cp"


@pytest.mark.parametrize("where", ["management", "target", "target, with a forged status"])
@team_test
async def test_second_control_plane_of_the_namespace_does_not_take_over_the_children(story, where):
    ref = story.part("one", "project") if where == "management" else SHOP
    await add_second_plane(story)
    await retain_projects(story)
    await story.run(ref)
    name = f"{REGISTRY[ref.kind].marks(ref, '').prefix}project"
    before = await story.admin.get(KORC_PROJECT, story.plane, name)
    assert RETENTION_RECORD in before["metadata"]["annotations"]

    status = (await story.world.live(ref))["status"]
    await recreate(story, ref, "two", deletionPolicy="Delete")
    if "forged" in where:
        await targets.write(story, ref, {"status": status}, "status")
    else:
        await targets.write(story, ref, {"status": {LAST_RESYNC: "requested by the tenant"}}, "status")
    await story.run(ref)
    assert await story.admin.get(KORC_PROJECT, story.plane, name) == before
    condition = (await story.world.conditions(ref))["ProjectReady"]
    assert condition["reason"] == "SpecInvalid"
    assert "create this order again and set spec.controlPlaneRef.name to 'cp'" in condition["message"]

    await story.world.delete(ref)
    await story.order(ref)
    await story.run(ref)
    assert await story.is_ready(ref)


@team_test
async def test_second_control_plane_of_the_namespace_affects_no_other_order(story):
    await add_second_plane(story)
    new = story.part("two", "project")
    await story.order(new, controlPlaneRef={"name": "two", "namespace": story.plane})
    await story.run(new, *SPECS)
    assert all([await story.is_ready(ref) for ref in (new, *SPECS)])
