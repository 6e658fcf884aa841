"""The status and the spec of a referenced order prove nothing on a target cluster."""

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_USER
from tests.support.registry import REGISTRY
from tests.support.stories import targets
from tests.support.stories.edge_team import (
    ANN,
    ANNS_ROLE,
    BOB,
    GROUP_ROLE,
    KEY,
    LAB,
    SHOP,
    SPECS,
    on_edge,
    pair,
    team_test,
)
from tests.support.stories.tenants import reported
from tests.support.tenants import prefix


@pytest.mark.parametrize("action", ["rotation", "deletion", "new order"])
@team_test
async def test_forged_user_id_causes_no_authentication_attempt_for_that_user(story, action):
    await story.forge(ANN, spec={"userName": "one-user"}, userID=story.keystone.id_of("User", "one-user"))
    ref = on_edge(KEY.kind, "new") if action == "new order" else KEY
    await story.order(ref, **SPECS[KEY])
    if action == "deletion":
        await story.world.delete(ref)
    else:
        await targets.write(story, ref, {"spec": {"credentialGeneration": 2}})
    await story.run(ref, count=14)
    assert not story.keystone.wrong_passwords.total()
    if action == "deletion":
        assert story.made_by(KEY) == []
    else:
        assert (await reported(story, ref))[0] == "WaitingForUser"


@team_test
async def test_forged_credential_id_reaches_no_backup(story):
    await story.forge(KEY, credentialID="marker")
    for _ in range(4):
        await story.run(KEY, count=1)
        assert "marker" not in str(story.backups.bao)


@team_test
async def test_forged_project_id_does_not_change_the_scope_of_a_credential(story):
    before = story.made_by(KEY)
    await story.forge(SHOP, projectID=(await story.world.live(LAB))["status"]["projectID"])
    await story.run(KEY)
    assert story.made_by(KEY) == before
    assert (await reported(story, KEY))[0] == "WaitingForProject"


@pytest.mark.parametrize("forgery", [{"spec": {"role": "reader"}}, {"roleID": None}])
@team_test
async def test_role_that_is_no_longer_allowed_cannot_be_hidden_from_a_credential(story, forgery):
    await story.order(spare := on_edge(ANNS_ROLE.kind, "spare"), role="reader", **pair("ann", "shop"))
    await story.run(spare)
    await story.allow("reader")
    await story.forge(ANNS_ROLE, **forgery)
    await targets.write(story, KEY, {"spec": {"credentialGeneration": 5}})
    await story.run(KEY)
    assert (await reported(story, KEY))[0] == "RoleNotAllowed"


@team_test
async def test_role_of_another_user_does_not_count_for_a_credential(story):
    await story.forge(ANNS_ROLE, spec=pair("bob", "lab"))
    await story.order(ref := on_edge(KEY.kind, "new"), **pair("bob", "lab"))
    await story.run(ref, count=2)
    assert (await reported(story, ref))[0] == "NoRoleOnProject"


@team_test
async def test_forged_status_does_not_keep_a_withdrawn_project_usable(story):
    id_ = story.keystone.add("Project", "shared", domainID=story.keystone.id_of("Domain", "Default"))
    await story.allow("member", allowedProjects=[{"name": "shared", "domainName": "Default", "id": id_}])
    refs = [on_edge(ref.kind, "shared") for ref in (SHOP, ANNS_ROLE, KEY)]
    specs = [{"existing": True}, {"role": "member", **pair("ann", "shared")}, pair("ann", "shared")]
    for ref, spec in zip(refs, specs, strict=True):
        await story.order(ref, **spec)
    await story.run(*refs, count=14)
    assert await story.is_ready(refs[-1])
    await story.allow("member")
    await story.world.reconcile(refs[-1])
    assert "does not allow the existing project" in (await reported(story, refs[-1]))[1]


@team_test
async def test_user_that_korc_has_replaced_gets_no_role_and_no_authentication_attempt(story):
    foreign = story.keystone.id_of("User", "one-user")
    await story.admin.patch(KORC_USER, story.plane, f"{prefix(ANN)}user", {"status": {"id": foreign}}, sub="status")
    await story.forge(ANN, userID=foreign)
    await story.order(role := on_edge(ANNS_ROLE.kind, "new"), role="reader", **pair("ann", "shop"))
    for ref in (role, KEY):
        await story.world.reconcile(ref)
        assert (await reported(story, ref))[0] == "WaitingForUser"


@team_test
async def test_child_of_an_order_with_the_same_prefix_does_not_confirm_an_id(story):
    labels = ownership_labels(SHOP.model_copy(update={"namespace": "another"}))
    await story.admin.patch(KORC_PROJECT, story.plane, f"{prefix(SHOP)}project", {"metadata": {"labels": labels}})
    await story.world.reconcile(KEY)
    assert (await reported(story, KEY))[0] == "WaitingForProject"


MALFORMED = {
    "spec": {"spec": {"role": 5, "userName": [], "group": "x", "rotation": 1, "passwordGeneration": "x"}},
    "plane": {"spec": {"controlPlaneRef": "x"}},
    "status": {"status": "x"},
    "fields": {"status": {"conditions": [5, {"type": []}], "roleID": [], "userID": {}, "projectID": 5}},
    "condition": {"status": {"roleID": "x", "conditions": [{"type": "AssignmentReady", "status": "True"}]}},
    "metadata": {"metadata": {"creationTimestamp": 5, "annotations": "x", "deletionTimestamp": "x"}},
    "name": {"metadata": {"name": "../x"}},
}


@pytest.mark.parametrize("part", MALFORMED)
@team_test
async def test_malformed_siblings_stop_no_step_and_no_teardown(story, part):
    await story.order(twin := on_edge(ANNS_ROLE.kind, "twin"), **SPECS[ANNS_ROLE])
    await story.order(unused := on_edge(KEY.kind, "unused"), **pair("ann", "shop"))
    await targets.write(story, BOB, {"spec": {"secret": {"projectRef": {"name": "shop"}}}})
    for siblings in ([twin, unused, on_edge(ANNS_ROLE.kind, "bob-shop")], [ANN, SHOP]):
        for ref in siblings:
            place = (REGISTRY.resources[ref.kind].plural, ref.namespace, ref.name)
            live = dict(story.world.target.objects[place])
            for key, value in MALFORMED[part].items():
                live[key] = {**live.get(key, {}), **value} if isinstance(value, dict) else value
            story.world.target.objects[place] = live
        if part == "name" and ANN in siblings:
            # No API server returns another object than the requested one.
            with pytest.raises(ApplicationError, match=r"KeystoneUser team-a/ann.*not from a Kubernetes API server"):
                await story.run(KEY, count=1)
        else:
            await story.run(KEY, ANNS_ROLE, GROUP_ROLE, BOB, count=1)
    assert part != "spec" or "reports SpecInvalid" in (await reported(story, KEY))[1]

    for ref in (KEY, ANNS_ROLE):
        await story.world.delete(ref)
    await story.run(KEY, ANNS_ROLE, count=14)
    assert await story.world.find(KEY) is None
    if await story.world.find(ANNS_ROLE):
        assert "'unused'. Delete them first." in (await reported(story, ANNS_ROLE))[1]
