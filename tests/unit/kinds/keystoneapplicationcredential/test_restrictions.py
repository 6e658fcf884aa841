"""Application credentials with `roles` and `accessRules`: the product's steps against the fakes."""

import pytest

from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_ROLE, KORC_SERVICE
from activities.api.orders.identity import OrderRef
from activities.api.steps.decision import parse_child
from activities.keystone.catalog.services import other_services
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.story import RESTORES, ready
from tests.support.stories.tenants import reported, story_test
from tests.support.tenants import ROLE

pytestmark = pytest.mark.row("AC31")

RULE = {"service": "dns", "method": "GET", "path": "/v2/zones"}


def order(story):
    return story.part("one", "credential")


async def edit(story, **spec):
    await story.edit(order(story), **spec)
    await story.turns(14)


async def order_reader(story):
    ref, others = OrderRef(kind=ROLE, cluster="", namespace=story.tenant, name="second"), story.all_refs()
    story.all_refs, story.orders = lambda: [*others, ref], ()
    await story.order(ref, role="reader", userRef={"name": "one-user"}, projectRef={"name": "one-project"})
    await story.turns(14)
    return ref


def add_service(story, name="designate"):
    return story.keystone.create("Service", {"name": name, "type": "dns"}, SOMEBODY)


async def served(story):
    """The generation of the Ready order, and the roles and access rules of the delivered credential."""
    live, auth = await story.world.live(order(story)), await story.auth(order(story))
    assert ready(live), await reported(story, order(story))
    rules = story.keystone.rows[auth["application_credential_id"]].fields.get("accessRules")
    return live["status"]["credentialGeneration"], story.keystone.token_for(auth).roles, rules


async def imports(story):
    listed = [await story.admin.list(kind, story.plane) for kind in (KORC_ROLE, KORC_SERVICE)]
    names = [each["metadata"]["name"] for found in listed for each in found["items"]]
    return sorted(name.partition("-allowed-")[2].rpartition("-")[0] for name in names if "-allowed-" in name)


@story_test
async def test_each_edit_replaces_the_credential_once_and_imports_go_with_their_generation(story):
    add_service(story)
    await order_reader(story)
    wide = await story.auth(order(story))
    await edit(story, roles=["reader"], accessRules=[RULE])
    assert await served(story) == (3, {"reader"}, [RULE])
    assert story.keystone.token_for(wide)

    await edit(story, roles=["reader", "member"])
    await edit(story, roles=["member", "reader"])
    assert await served(story) == (4, {"member", "reader"}, [RULE])
    await edit(story, roles=None, accessRules=None)
    assert await served(story) == (5, {"member", "reader"}, None)
    assert await imports(story) == ["role-v4", "role-v4", "service-v3"]
    await story.turns(14, 3 * 3600)
    assert await imports(story) == []


@pytest.mark.parametrize(
    ("spec", "cause"),
    [
        ({"roles": ["reader"]}, "lacks a role in spec.roles (reader)"),
        ({"roles": ["raeder"]}, "found no role 'raeder'"),
        ({"accessRules": [RULE]}, "found no service of type 'dns'"),
    ],
)
@pytest.mark.parametrize("corrected", [None, ["member"]])
@story_test
async def test_refused_edit_leaves_the_credential_delivered_until_it_is_corrected(story, spec, cause, corrected):
    before = await story.auth(order(story))
    await edit(story, **spec)
    reason, message = await reported(story, order(story))
    assert reason == "CredentialFailed"
    assert cause in message
    assert "credential (generation 1) is still in the Secret, but does not have the roles and access rules" in message
    assert await story.auth(order(story)) == before

    await edit(story, roles=corrected, accessRules=None)
    await story.turns(14)
    assert await served(story) == (2 if corrected else 1, {"member"}, None)
    assert await imports(story) == (["role-v2"] if corrected else [])


@pytest.mark.parametrize(("grace_period", "generation"), [("0s", 3), ("24h", 2)])
@story_test
async def test_named_role_is_awaited_and_its_removal_is_reported(story, grace_period, generation):
    await edit(story, roles=["reader"], rotation={"gracePeriod": grace_period})
    reader = await order_reader(story)
    assert await served(story) == (2, {"reader"}, None)

    await story.delete_order(reader)
    await story.turns(20)
    assert await story.world.find(reader) is None
    assert "may have lost a role" in (await reported(story, order(story)))[1]
    await order_reader(story)
    assert await served(story) == (generation, {"reader"}, None)


@story_test
async def test_removed_roles_replace_the_credential_once_and_only_after_the_grace_period(story):
    loaded = await story.auth(order(story))
    await edit(story, roles=["member"])
    for _ in range(2):
        await story.delete_order(await order_reader(story))
        await story.turns(30)
        assert await served(story) == (2, {"member"}, None)
        assert story.keystone.token_for(loaded)
        assert len(story.keystone.names("ApplicationCredential")) == 2
    await story.turns(1, 24 * 3600)
    await story.turns(30)
    assert await served(story) == (3, {"member"}, None)


@pytest.mark.parametrize("turns", [7, 8, 10, 12, 30])
@story_test
async def test_named_role_that_is_withdrawn_during_or_after_a_trial_is_reported(story, turns):
    await edit(story, roles=["member"])
    await story.delete_order(await order_reader(story))
    await story.turns(turns)
    await story.part_is_deleted("role")
    await order_reader(story)
    await story.turns(20)
    assert "lacks a role in spec.roles (member)" in (await reported(story, order(story)))[1]


@story_test
async def test_path_that_keystone_keeps_in_another_case_is_reported_and_stops_no_rotation(story):
    add_service(story)
    await edit(story, accessRules=[{**RULE, "path": "/v2/Zones"}], rotation={"gracePeriod": "0s"})
    await edit(story, accessRules=[RULE])
    before = await story.auth(order(story))
    await story.turns(1, 720 * 3600)
    await story.turns(20)
    assert await story.auth(order(story)) != before
    reason, message = await reported(story, order(story))
    assert reason == "CredentialFailed"
    assert "'/v2/Zones' instead of '/v2/zones'" in message

    await edit(story, accessRules=[{**RULE, "path": "/v2/Zones"}])
    assert await served(story)


@story_test
async def test_service_with_a_long_description_is_reported_until_that_is_shortened(story):
    service = story.keystone.rows[add_service(story)].fields
    service["description"] = "x" * 256
    await edit(story, accessRules=[RULE])
    await story.turns(10, 3600)
    messages = []
    for _ in range(5):  # the import is repeated
        await story.turns(1)
        messages.append((await reported(story, order(story)))[1])
    assert any("255 characters" in message for message in messages)
    service["description"] = "short"
    await story.turns(20)
    assert await served(story) == (2, {"member"}, [RULE])


@story_test
async def test_another_role_replaces_the_credential_when_it_is_removed_and_not_when_it_is_added(story):
    await edit(story, roles=["member"], rotation={"gracePeriod": "0s"})
    reader = await order_reader(story)
    assert await served(story) == (2, {"member"}, None)
    await story.delete_order(reader)
    await story.turns(40)
    assert await served(story) == (3, {"member"}, None)


@story_test
async def test_second_service_of_a_type_stops_a_new_rule_but_no_rotation(story):
    add_service(story)
    second = add_service(story, "zones")
    await edit(story, accessRules=[RULE], rotation={"gracePeriod": "0s"})
    messages = []
    for _ in range(3):  # the search is repeated once a minute
        messages.append((await reported(story, order(story)))[1])
        await story.turns(1)
    assert any("more than one service of type 'dns'" in message for message in messages)
    del story.keystone.rows[second]
    await story.turns(20)
    assert await served(story) == (2, {"member"}, [RULE])

    add_service(story, "zones")
    await edit(story, credentialGeneration=3)
    assert await served(story) == (3, {"member"}, [RULE])
    services = (await story.admin.list(KORC_SERVICE, story.plane))["items"]
    assert other_services([parse_child(KORC_SERVICE, raw) for raw in services], ["dns"], "") == []


@story_test
async def test_fields_that_a_crd_has_pruned_give_no_unrestricted_credential(story):
    await order_reader(story)
    await edit(story, roles=["reader"])
    await edit(story, secret={"cloudName": "other"})
    stored = next(live for key, live in story.admin.objects.items() if key[1:] == (story.tenant, "one-credential"))
    del stored["spec"]["roles"]
    await story.turns(61, 12 * 3600)  # the rotation is due, and the credential has not expired
    assert "disappeared although the order was not edited" in (await reported(story, order(story)))[1]
    assert story.keystone.token_for(await story.auth(order(story))).roles == {"reader"}
    await edit(story, roles=["reader"])
    assert await served(story) == (4, {"reader"}, None)


@pytest.mark.parametrize("how", RESTORES)
@story_test
async def test_restored_order_gets_a_restricted_credential_and_its_deletion_leaves_no_import(story, how):
    add_service(story)
    await edit(story, roles=["member"], accessRules=[RULE], rotation={"gracePeriod": "0s"})
    await story.backup_is_made()
    await story.credential_is_restored(how)
    await story.turns(30)
    assert await served(story) == (3, {"member"}, [RULE])
    await story.delete_order(order(story))
    await story.turns(20)
    assert await imports(story) == []
    assert (await story.admin.list(KORC_APPLICATION_CREDENTIAL, story.plane))["items"] == []
    assert story.keystone.list("Service", {"type": "dns"})
