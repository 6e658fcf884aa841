"""An object that the search for a revoked role refers to is deleted. K-ORC does not delay that for an import."""

import pytest

from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
)
from activities.api.planes.controlplane import PAUSED
from tests.support.registry import REGISTRY
from tests.support.stories.groups import Groups
from tests.support.stories.known import in_memory
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants
from tests.support.tenants import prefix

KINDS = {"role": KORC_ROLE, "user": KORC_USER, "group": KORC_KEYSTONE_GROUP, "project": KORC_PROJECT}


def children(story, ref):
    return [name for _, _, name in story.admin.objects if name.startswith(prefix(ref))]


async def release_without_revoking(story, ref, turn):
    """Waits for the assignment's deletion, and releases it as K-ORC does after a failed list. K-ORC stays stalled."""
    name = prefix(ref) + "assignment"
    story.korc.stalled.add("RoleAssignment")
    for _ in range(10):
        await turn()
    assert "deletionTimestamp" in (await story.admin.get(KORC_ROLE_ASSIGNMENT, story.plane, name))["metadata"]
    await story.admin.patch(KORC_ROLE_ASSIGNMENT, story.plane, name, {"metadata": {"finalizers": None}})
    for _ in range(2):
        await turn()
    assert f"{name}-search-probe" in children(story, ref)


async def delete_child(story, ref, suffix):
    kind, name = KINDS[suffix], prefix(ref) + suffix
    live = await story.admin.get(kind, story.plane, name)
    await story.admin.delete(kind, story.plane, name, live["metadata"]["uid"])
    await story.korc.turn()


@pytest.mark.parametrize("missing", ["role", "user", "project"])
@in_memory(Tenants)
async def test_users_role_ends_with_its_order_although_the_search_waits_for_a_missing_object(story, missing):
    ref, owner = story.part("one", "role"), story.part("one", missing)
    granted = {"userID": (await story.world.live(ref))["status"]["userID"]}
    await story.part_is_deleted("credential")
    await story.turns(12)
    await story.part_is_deleted("role")
    await release_without_revoking(story, ref, lambda: story.turns(1, 1))
    assert story.keystone.list("RoleAssignment", granted)

    story.changed = True
    if owner != ref:  # it would replace its child
        paused = {"metadata": {"annotations": {PAUSED: "true"}}}
        await story.admin.patch(REGISTRY[owner.kind].resource, owner.namespace, owner.name, paused)
    await delete_child(story, owner, missing)
    story.korc.stalled.clear()
    await story.korc.turn()
    search = await story.admin.get(KORC_ROLE_ASSIGNMENT, story.plane, prefix(ref) + "assignment-search-probe")
    waiting = f"Waiting for {KINDS[missing].kind}/{prefix(owner)}{missing} to be created"
    assert {condition["message"] for condition in search["status"]["conditions"]} == {waiting}

    await story.turns(20)
    assert not story.keystone.list("RoleAssignment", granted)
    assert (await story.world.find(ref), children(story, ref)) == (None, [])


@pytest.mark.parametrize("turns", range(4))
@pytest.mark.parametrize("missing", ["role", "group"])
@in_memory(Groups)
async def test_groups_role_is_revoked_whenever_an_import_is_deleted_during_the_search(story, missing, turns):
    ref = story.ref("one")
    await story.delete("one")
    await release_without_revoking(story, ref, lambda: story.turns(1, 1))
    story.korc.stalled.clear()
    await story.turns(turns, 1)
    await delete_child(story, ref, missing)
    await story.turns(20)
    assert (await story.find("one"), story.granted(), children(story, ref)) == (None, [], [])


@pytest.mark.parametrize("reported", ["ready", "created"])
@in_memory(Groups)
async def test_deletion_waits_until_the_substitute_for_a_missing_import_has_resolved(story, reported):
    """K-ORC reports the substitute as missing if its cache is behind."""
    ref = story.ref("one")
    await story.delete("one")
    await release_without_revoking(story, ref, lambda: story.turns(1, 1))
    await delete_child(story, ref, "group")
    story.korc.stalled.add("Group")
    await story.turns(3, 1)
    name = prefix(ref) + "assignment"
    waiting = ("Progressing", f"Waiting for Group/{name}-group-probe to be {reported}")
    await story.korc.of("RoleAssignment").say(f"{name}-search-probe", ("False", *waiting), ("True", *waiting))
    await story.turns(6, 1)
    story.korc.stalled.clear()
    await story.turns(20)
    assert (await story.find("one"), story.granted()) == (None, [])


@pytest.mark.parametrize("missing", ["role", "group"])
@in_memory(Groups)
async def test_deletion_ends_if_keystone_has_lost_the_resource_of_the_missing_import_too(story, missing):
    ref = story.ref("one")
    id_ = (await story.find("one"))["status"][f"{missing}ID"]
    await story.delete("one")
    await release_without_revoking(story, ref, lambda: story.turns(1, 1))
    await delete_child(story, ref, missing)
    story.keystone.remove(id_)
    story.korc.stalled.clear()
    await story.turns(20)
    assert (await story.find("one"), children(story, ref)) == (None, [])


@pytest.mark.parametrize("missing", ["role", "group"])
@in_memory(Groups)
async def test_revoke_revokes_the_role_although_an_import_is_deleted_and_a_gateway_answers_404(story, missing):
    ref, revoke_request = story.ref("one"), Revoked(story)
    before = sorted(children(story, ref))
    story.korc.stalled.add("RoleAssignment")
    await revoke_request.take(turns=1)
    await release_without_revoking(story, ref, lambda: revoke_request.passes(turns=1))
    await delete_child(story, ref, missing)
    story.korc.stalled.clear()
    await story.gateway_answers("404")
    assert any(access.pending for access in await revoke_request.passes(turns=8))
    await story.keystone_answers()
    assert not any(access.pending for access in await revoke_request.passes())
    assert story.granted() == []
    await revoke_request.undo()
    await story.turns(4)
    assert (ready(await story.find("one")), len(story.granted()), sorted(children(story, ref))) == (True, 1, before)


@pytest.mark.parametrize("turns", range(4))
@pytest.mark.parametrize("missing", ["role", "group"])
@in_memory(Groups)
async def test_role_ends_although_an_import_was_deleted_before_an_outage_and_a_rename(story, missing, turns):
    ref = story.ref("one")
    id_ = (await story.find("one"))["status"][f"{missing}ID"]
    await delete_child(story, ref, missing)
    await story.turns(turns, 1)
    await story.keystone_stops()
    await story.turns(8, 8)
    story.keystone.rows[id_].fields["name"] = "renamed"
    await story.keystone_answers()
    await story.rests()
    await story.delete("one")
    await story.rests()
    assert (await story.find("one"), story.granted(), children(story, ref)) == (None, [], [])


async def stop_on_404(story, name, kind):
    """K-ORC reconciles the order's child while a gateway returns 404, and gives it up."""
    story.changed, story.keystone.up, story.keystone.gateway = True, False, 404
    await story.admin.patch(kind, story.plane, name, {"spec": {"resource": {"description": "edited"}}})
    for _ in range(3):
        await story.korc.turn()
    story.keystone.up, story.keystone.gateway = True, None


@pytest.mark.parametrize("user_exists", [True, False])
@pytest.mark.parametrize(
    ("part", "kind"), [("role", KORC_ROLE_ASSIGNMENT), ("credential", KORC_APPLICATION_CREDENTIAL)]
)
@in_memory(Tenants)
async def test_404_on_the_users_child_does_not_confirm_a_revocation(story, part, kind, user_exists):
    ref, user = story.part("one", part), story.part("one", "user")
    granted = {"userID": story.keystone.id_of("User", "one-user")}
    if part == "role":
        await story.part_is_deleted("credential")
        await story.turns(12)
    await story.part_is_deleted(part)
    story.korc.stalled.add(kind.kind)
    await story.turns(10, 1)
    for live in (await story.admin.list(kind, story.plane))["items"]:
        assert "deletionTimestamp" in live["metadata"]
        await story.admin.patch(kind, story.plane, live["metadata"]["name"], {"metadata": {"finalizers": None}})
    paused = {"metadata": {"annotations": {PAUSED: "true"}}}
    await story.admin.patch(REGISTRY[user.kind].resource, user.namespace, user.name, paused)
    await stop_on_404(story, prefix(user) + "user", KORC_USER)
    assert story.keystone.list(kind.kind, granted)
    if not user_exists:
        story.keystone.remove(granted["userID"])
    story.korc.stalled.clear()

    await story.turns(30)
    assert not story.keystone.list(kind.kind, granted)
    assert (await story.world.find(ref), children(story, ref)) == (None, [])
