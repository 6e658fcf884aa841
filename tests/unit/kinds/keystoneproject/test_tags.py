"""A project's tags follow its namespace assignment, and change nothing else."""

from copy import deepcopy

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, KORC_PROJECT
from activities.api.planes.controlplane import PAUSED
from activities.kinds.keystoneproject import tags
from tests.support.fakes.rules import V2_6, V3
from tests.support.stories.groups import People
from tests.support.stories.known import in_memory
from tests.support.stories.sharing import Sharing
from tests.support.stories.story import ready
from tests.support.tenants import prefix

story_test = in_memory(People)
OWNER = "c5c3-namespace=team-a"


def row(story):
    return story.keystone.rows[story.project_id].fields


def shown(story):
    return {tag for tag in row(story)["tags"] if not tag.startswith("c5c3-order-")}


async def assigned(story, *project_tags, turns=8):
    """Edits the entry. The order must stay Ready throughout."""
    story.project_id = (await story.world.find(story.ref("project")))["status"]["projectID"]
    await story.edit_plane(namespaceAssignments=[{**story.entry, "projectTags": list(project_tags)}])
    for _ in range(turns):
        await story.turns(1, 2)
        assert ready(live := await story.world.find(story.ref("project"))), live["status"]["conditions"][0]["message"]


def probes(story):
    return [name for _, _, name in story.admin.objects if name.endswith("-tags-probe")]


@pytest.mark.parametrize("korc", [V2_6, V3])
@story_test
async def test_tags_are_added_and_removed_and_an_administrators_changes_stay(story, korc):
    story.korc.version = korc
    await assigned(story, turns=0)
    assert shown(story) == {OWNER}
    row(story)["tags"].append("manual")
    row(story)["description"] = "by the admin"
    await assigned(story, "cost=1", "a")
    assert shown(story) == {OWNER, "manual", "cost=1", "a"}
    await assigned(story, "cost=2")
    assert (shown(story), row(story)["description"], probes(story)) == ({OWNER, "manual", "cost=2"}, "by the admin", [])


@pytest.mark.parametrize("korc", [V2_6, V3])
@pytest.mark.parametrize("change", [{"name": "renamed"}, {"enabled": False}, {"immutable": True}])
@story_test
async def test_project_that_cannot_be_written_is_skipped_until_a_resync(story, change, korc):
    story.korc.version = korc
    await assigned(story, turns=0)
    original = deepcopy(row(story))
    row(story).update(change)
    await assigned(story, "cost=1", turns=12)
    assert (row(story), probes(story)) == ({**original, **change}, [])
    version = story.admin.version
    await story.turns(3)
    assert story.admin.version == version

    row(story).clear()
    row(story).update(original)
    await story.world.reconcile(story.ref("project"), resync=True)
    await story.turns(8, 2)
    assert shown(story) == {OWNER, "cost=1"}


@story_test
async def test_project_of_the_previous_release_gets_the_owners_tag(story):
    await assigned(story, turns=0)
    row(story)["tags"].remove(OWNER)
    change = {"metadata": {"annotations": {tags.RECORD: None}}, "spec": {"resource": {"tags": row(story)["tags"]}}}
    await story.admin.patch(KORC_PROJECT, story.plane, prefix(story.ref("project")) + "project", change)
    await story.korc.turn()
    await assigned(story)
    assert shown(story) == {OWNER}


@story_test
async def test_pause_does_not_stop_a_change_of_the_assignments_tags(story):
    await assigned(story, turns=0)
    await story.admin.patch(KEYSTONE_PROJECT, story.tenant, "project", {"metadata": {"annotations": {PAUSED: "true"}}})
    for wanted in (["cost=1"], ["cost=2"], []):
        await story.edit_plane(namespaceAssignments=[{**story.entry, "projectTags": wanted}])
        await story.turns(8, 2)
        assert shown(story) == {OWNER, *wanted}


async def recreate_with_another_plane(story):
    plane = await story.admin.get(CONTROL_PLANE, story.plane, "cp")
    spec = {**plane["spec"], "namespaceAssignments": [{**story.entry, "projectTags": ["cost=2"]}]}
    await story.admin.create(CONTROL_PLANE, {"metadata": {"name": "second", "namespace": story.plane}, "spec": spec})
    await story.admin.patch(CONTROL_PLANE, story.plane, "second", {"status": plane["status"]}, sub="status")
    order = await story.admin.patch(KEYSTONE_PROJECT, story.tenant, "project", {"metadata": {"finalizers": None}})
    await story.admin.delete(KEYSTONE_PROJECT, story.tenant, "project", order["metadata"]["uid"])
    spec = {**order["spec"], "controlPlaneRef": {"name": "second", "namespace": story.plane}}
    await story.admin.create(
        KEYSTONE_PROJECT, {"metadata": {"name": "project", "namespace": story.tenant}, "spec": spec}
    )
    await story.turns(8, 2)


@story_test
async def test_order_that_is_recreated_with_another_plane_keeps_following_the_original_planes_tags(story):
    await assigned(story, "cost=1")
    await recreate_with_another_plane(story)
    assert "SpecInvalid" in str((await story.world.find(story.ref("project")))["status"])
    assert shown(story) == {OWNER, "cost=1"}
    await story.edit_plane(namespaceAssignments=[story.entry])
    await story.turns(8, 2)
    assert shown(story) == {OWNER}


@story_test
async def test_resync_restores_a_tag_that_was_removed_in_keystone(story):
    await assigned(story, "cost=1")
    row(story)["tags"].remove("cost=1")
    await story.world.reconcile(story.ref("project"), resync=True)
    await story.turns(12, 2)
    assert shown(story) == {OWNER, "cost=1"}


@story_test
async def test_order_stays_ready_while_korc_does_not_apply_the_tags(story):
    await assigned(story, "cost=1", turns=2)
    story.korc.stalled = {"Project"}
    await assigned(story, "cost=1")
    story.korc.stalled = set()
    await assigned(story, "cost=1", turns=12)
    assert shown(story) == {OWNER, "cost=1"}


@in_memory(Sharing)
async def test_existing_project_is_neither_probed_nor_tagged(story):
    entry = (await story.admin.get(CONTROL_PLANE, story.second.plane_ns, "cp"))["spec"]["namespaceAssignments"][0]
    tagged = {"spec": {"namespaceAssignments": [{**entry, "projectTags": ["cost=2"]}]}}
    await story.admin.patch(CONTROL_PLANE, story.second.plane_ns, "cp", tagged)
    story.project_id = story.allowed
    for _ in range(4):
        await story.turns(1, 2)
        assert (shown(story), probes(story), await story.reason("two-project")) == ({OWNER}, [], "AllReady")
