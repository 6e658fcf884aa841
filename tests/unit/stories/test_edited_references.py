"""A role assignment or application credential that differs from its children is frozen, and can still be removed."""

from copy import deepcopy

import pytest

from activities.api.children.naming import ownership_labels
from activities.api.orders.verdict import WAIT_SECONDS
from tests.support.stories import targets
from tests.support.stories.edge_team import (
    ANN,
    ANNS_ROLE,
    DEVS,
    GROUP_ROLE,
    KEY,
    OPS,
    SHOP,
    SPECS,
    WAYS,
    on_edge,
    pair,
    team_test,
)
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.tenants import reported
from tests.support.tenants import prefix

EDITS = {
    "role": (ANNS_ROLE, {"role": "reader"}, "Restore spec.role to 'member'."),
    "role that is not allowed": (ANNS_ROLE, {"role": "admin"}, "Restore spec.role to 'member'."),
    "user": (ANNS_ROLE, pair("bob", "shop"), "Restore spec.userRef.name to 'ann'."),
    "missing project": (ANNS_ROLE, pair("ann", "none"), "Restore spec.projectRef.name to 'shop'."),
    "user to group": (
        ANNS_ROLE,
        {"userRef": None, "group": OPS},
        "Restore spec.userRef.name to 'ann', and remove spec.group.",
    ),
    "group": (GROUP_ROLE, {"group": OPS}, "Restore spec.group.name to 'devs'."),
    "domain": (GROUP_ROLE, {"group": {**DEVS, "domainName": None}}, "Restore spec.group.domainName to 'corp'."),
    "group to user": (
        GROUP_ROLE,
        {"group": None, "userRef": {"name": "bob"}},
        "Restore spec.group.name to 'devs' and spec.group.domainName to 'corp', and remove spec.userRef.",
    ),
    "credential's user": (KEY, pair("bob", "shop"), "Restore spec.userRef.name to 'ann'."),
    "credential's project": (KEY, pair("ann", "lab"), "Restore spec.projectRef.name to 'shop'."),
    "credential's missing user and project": (
        KEY,
        pair("none", "none"),
        "Restore spec.userRef.name to 'ann' and spec.projectRef.name to 'shop'.",
    ),
}


INVALID = {
    "invalid role and user": (ANNS_ROLE, {"role": ["admin"], "userRef": "bob"}, ""),
    "user and group": (GROUP_ROLE, {"userRef": {"name": "bob"}}, ""),
    "credential's invalid references": (KEY, {"userRef": None, "projectRef": {"name": 5}}, ""),
}


@pytest.mark.parametrize("edit", EDITS)
@team_test
async def test_edited_order_is_frozen_until_its_value_is_restored(story, edit):
    ref, change, advice = EDITS[edit]
    children, resources = story.children(), deepcopy(story.keystone.rows)
    for how in WAYS:
        await story.change(ref, how, change)
        await story.run(ref, count=1)
        await story.world.reconcile(ref, resync=True)
        assert advice in (await reported(story, ref))[1], how
        assert (story.children(), story.keystone.rows) == (children, resources), how

    await targets.write(story, ref, {"spec": dict.fromkeys(change) | SPECS[ref]})
    await story.run(ref, count=8)
    assert await story.is_ready(ref), await reported(story, ref)


@pytest.mark.parametrize(
    ("edit", "how"),
    [
        *((edit, "edited") for edit in EDITS | INVALID),
        ("user to group", "recreated"),
        ("credential's user", "recreated"),
    ],
)
@team_test
async def test_deleting_an_edited_order_removes_only_what_its_children_have(story, edit, how):
    ref, change, _ = (EDITS | INVALID)[edit]
    await story.restrict_admin()  # only the credential's own user can delete it
    expected = story.keystone.rows.keys() - story.made_by(ref)
    await story.change(ref, how, change)
    await story.run(ref, count=1)
    if ref == ANNS_ROLE:
        await story.order(spare := on_edge(ref.kind, "spare"), role="reader", **pair("ann", "shop"))
        await story.run(spare)
        expected |= set(story.made_by(spare))
    await story.world.delete(ref)
    await story.run(ref, count=14)
    assert await story.world.find(ref) is None
    assert story.keystone.rows.keys() == expected
    assert not story.keystone.wrong_passwords.total()


@team_test
async def test_revoke_ends_the_access_of_edited_orders(story):
    edits = [EDITS[name] for name in ("user to group", "group to user", "credential's missing user and project")]
    for ref, change, _ in edits:
        await story.change(ref, "edited", change)
    assert all(access.done for access in await Revoked(story, "edge-1").take())
    assert not [id_ for ref, _, _ in edits for id_ in story.made_by(ref)]


@team_test
async def test_edited_credential_is_not_rotated(story):
    before = story.made_by(KEY)
    await story.change(KEY, "edited", {**pair("ann", "lab"), "credentialGeneration": 2})
    await story.run(KEY)
    assert story.made_by(KEY) == before


@team_test
async def test_credential_without_a_status_from_korc_still_has_its_project(story):
    (place,) = [place for place in story.admin.objects if place[0] == "applicationcredentials" and "key" in place[2]]
    story.admin.objects[place] = {**story.admin.objects[place], "status": {}}
    await story.change(KEY, "edited", pair("ann", "lab"))
    await story.world.reconcile(KEY)
    assert "Restore spec.projectRef.name to 'shop'." in (await reported(story, KEY))[1]


@team_test
async def test_group_without_a_domain_follows_the_admin_domain_of_the_plane(story):
    story.keystone.add("Group", "devs", domainID=story.keystone.id_of("Domain", "Default"))
    ref = on_edge(GROUP_ROLE.kind, "local")
    await story.order(ref, role="reader", group={"name": "devs"}, projectRef={"name": "shop"})
    await story.run(ref, count=8)
    assert await story.is_ready(ref), await reported(story, ref)
    await story.edit_plane(korc={"adminCredential": {"domainName": "corp"}})
    await story.world.reconcile(ref)
    assert "Restore" not in (await reported(story, ref))[1]


@pytest.mark.parametrize(("target", "source"), [(ANN, KEY), (ANN, ANNS_ROLE), (SHOP, ANNS_ROLE)])
@team_test
async def test_edited_order_blocks_the_deletion_of_the_order_that_its_children_use(story, target, source):
    others = [ref for ref, spec in reversed(SPECS.items()) if spec and ref != source]
    await story.change(source, "edited", pair("none", "none"))
    for ref in (*others, target):
        await story.world.delete(ref)
    await story.run(*others, target, count=16)
    (blocker,) = (await story.world.torn_down(target)).blockers
    assert blocker.requeue_after == WAIT_SECONDS, "no signal comes when an edited order is gone"
    assert f"{source.name!r}. Delete them first." in (await reported(story, target))[1]

    await story.world.delete(source)
    await story.run(source, target, count=24)
    assert await story.world.find(target) is None
    assert story.made_by(source) == story.made_by(target) == []


@team_test
async def test_deleting_an_edited_order_leaves_a_grant_that_a_restored_duplicate_has(story):
    twin = on_edge(GROUP_ROLE.kind, "twin")
    await story.order(twin, **SPECS[GROUP_ROLE])
    original = story.admin.objects["roleassignments", story.plane, f"{prefix(GROUP_ROLE)}assignment"]
    meta = {"name": f"{prefix(twin)}assignment", "namespace": story.plane, "labels": ownership_labels(twin)}
    story.admin.objects["roleassignments", story.plane, meta["name"]] = {
        **original,
        "metadata": {**original["metadata"], **meta, "uid": "twin"},
    }
    granted = story.made_by(GROUP_ROLE)
    await story.change(GROUP_ROLE, "edited", {"group": None, "role": "reader", **pair("bob", "lab")})
    await story.world.delete(GROUP_ROLE)
    await story.run(GROUP_ROLE, count=10)
    assert ("roleassignments", story.plane, original["metadata"]["name"]) not in story.admin.objects
    assert story.made_by(GROUP_ROLE) == granted


@team_test
async def test_edited_role_is_not_kept_for_a_credential_that_does_not_use_it(story):
    await targets.write(story, ANNS_ROLE, {"spec": pair("none", "none")})
    await story.change(GROUP_ROLE, "edited", {"group": None, **pair("ann", "shop")})
    await story.world.delete(GROUP_ROLE)
    await story.run(GROUP_ROLE, count=12)
    assert story.made_by(GROUP_ROLE) == []


@pytest.mark.parametrize("ref", [ANNS_ROLE, KEY])
@team_test
async def test_order_with_only_a_copied_status_removes_and_claims_nothing(story, ref):
    status = (await story.world.live(ref))["status"]
    children, resources = story.children(), deepcopy(story.keystone.rows)
    copy = on_edge(ref.kind, "copy")
    await targets.forged_deletion(story, copy, status, **SPECS[ref])
    assert await story.world.find(copy) is None
    assert (story.children(), story.keystone.rows) == (children, resources)
