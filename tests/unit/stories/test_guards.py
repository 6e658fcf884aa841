"""Guards hold behind a gateway, with a restricted admin, and over the children that an earlier order has left."""

from base64 import b64encode

import pytest
import yaml

from activities.api.kubernetes.kinds import SECRET
from tests.support.fakes.keystone import ADMIN_CREDENTIAL, SOMEBODY
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.entries import Entries, endpoints
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test

entry_test = in_memory(Entries)
LEFT = "by an earlier order with the same name"


def user_of(story):
    return story.keystone.rows[story.keystone.id_of("User", "one-user")]


async def served_entry(story):
    await story.is_placed("one")
    await story.turns(14, 1)
    assert ready(await story.find("one"))
    return (await story.find("one"))["status"]["serviceID"]


# -- a gateway ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("status", ["404", "503"])
@pytest.mark.parametrize("part", ["user", "project", "credential"])
@story_test
async def test_deletion_does_not_finish_while_keystones_gateway_returns_404_or_503(story, part, status):
    ref = story.part("one" if part == "credential" else "two", part)
    await story.order(ref)
    await story.turns(8, 1)
    before = set(story.keystone.rows)
    await story.gateway_answers(status)
    await story.delete_order(ref)
    await story.turns(8, 30)
    assert await story.world.find(ref) is not None

    await story.keystone_answers()
    await story.turns(20, 20)
    assert await story.world.find(ref) is None
    assert len(before - set(story.keystone.rows)) == 1


@pytest.mark.parametrize("requests", range(8))
@story_test
async def test_credential_is_revoked_whichever_request_the_gateways_404s_start_at(story, requests):
    story.keystone.gateway = 404
    story.keystone.stops_after = requests
    await story.part_is_deleted("credential")
    await story.turns(8, 30)
    await story.heals()
    await story.turns(20)
    assert await story.world.find(story.part("one", "credential")) is None
    assert story.keystone.names("ApplicationCredential") == []


@story_test
async def test_order_is_not_ready_while_a_replaced_credential_cannot_be_revoked(story):
    ref = story.part("one", "credential")
    await story.is_rotated("credential")
    await story.turns(8, 1)
    await story.gateway_answers("404")
    await story.grace_ends()
    await story.turns(6, 40)
    reason, message = await reported(story, ref)
    assert (reason, "a previous credential has not been revoked" in message) == ("CredentialFailed", True)

    await story.keystone_answers()
    await story.turns(16)
    assert ready(await story.world.live(ref))
    assert len(story.keystone.names("ApplicationCredential")) == 1


@story_test
async def test_a_revocation_that_begins_long_after_the_grace_period_leaves_the_order_ready(story):
    await story.is_rotated("credential")
    await story.turns(8, 1)
    await story.pause("one")
    await story.turns(1, 48 * 3600)
    await story.go_on("one")
    for _ in range(10):
        await story.turns(1, 1)
        assert ready(await story.world.live(story.part("one", "credential")))
    assert len(story.keystone.names("ApplicationCredential")) == 1


@story_test
async def test_rotation_interrupted_by_a_gateways_404_resumes(story):
    ref = story.part("one", "user")
    await story.is_rotated("user")
    await story.turns(2, 1)
    await story.gateway_answers("404")
    await story.turns(4)
    assert not ready(await story.world.live(ref))

    await story.keystone_answers()
    await story.turns(10, 20)
    assert (await story.world.live(ref))["status"]["passwordGeneration"] == 2
    await story.holds_in_the_end()


# -- a restricted admin ------------------------------------------------------------------------------------------------


async def restrict_admin(story):
    document = yaml.safe_dump({"clouds": {"admin": {"auth": ADMIN_CREDENTIAL}}})
    data = {"clouds.yaml": b64encode(document.encode()).decode()}
    await story.admin.patch(SECRET, story.plane, "cp-admin-password-cloud", {"data": data})
    story.changed = True


@pytest.mark.parametrize("obstacle", ["disabled", "password"])
@story_test
async def test_a_credential_that_the_admin_cannot_delete_is_revoked_once_its_user_can_log_in(story, obstacle):
    ref = story.part("one", "credential")
    user = user_of(story)
    await restrict_admin(story)
    if obstacle == "disabled":
        user.fields["enabled"] = False
    else:
        user.secret = "set by an administrator"
    await story.delete_order(ref)
    await story.turns(16)
    assert "restricted application credential" in (await story.world.torn_down(ref)).remaining[0]
    assert story.keystone.wrong_passwords.total() <= 1

    if obstacle == "disabled":
        user.fields["enabled"] = True
    else:
        await story.is_rotated("user")
    await story.turns(24)
    assert await story.world.find(ref) is None
    assert story.keystone.names("ApplicationCredential") == []


@story_test
async def test_a_service_with_a_disabled_user_is_deleted_by_a_restricted_admin(story):
    account = {"project": {"name": "billing", "create": True}, "roles": ["member"]}
    await story.order(story.service, account={**account, "credentialType": "ApplicationCredential"})
    await story.turns(20, 1)
    assert ready(await story.world.live(story.service))
    await restrict_admin(story)
    story.keystone.rows[story.keystone.id_of("User", "billing")].fields["enabled"] = False
    await story.delete_order(story.service)
    await story.turns(16)
    assert await story.world.find(story.service) is None
    assert story.keystone.names("User") == ["one-user"]


# -- children of an earlier order --------------------------------------------------------------------------------------


@pytest.mark.parametrize("spec", [{"serviceType": "volumev3"}, {"serviceType": "workflow", "serviceName": "cinder"}])
@entry_test
async def test_leftover_service_cannot_be_given_another_type_or_name(story, spec):
    await served_entry(story)
    await story.strip(story.one)
    await story.order(story.one, endpoints=endpoints("public"), **spec)
    await story.turns(6)
    assert [(row["type"], row["name"]) for row in story.rows("Service")] == [("workflow", "one")]
    assert LEFT in (await reported(story, story.one))[1]

    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()


@pytest.mark.parametrize(("part", "name"), [("user", " glance"), ("user", "other"), ("project", " service-glance")])
@story_test
async def test_leftover_user_or_project_cannot_be_renamed(story, part, name):
    ref = story.part("one", part)
    await story.strip(ref)
    await story.order(ref, **{f"{part}Name": name})
    await story.turns(6)
    assert story.keystone.names(part.capitalize()) == [f"one-{part}"]
    assert LEFT in (await reported(story, ref))[1]


@in_memory(Databases)
async def test_leftover_database_gives_no_access_to_another_schema(story):
    await story.ordering.order("one", databaseName="mine")
    await story.turns(6)
    await story.somebody_creates()
    await story.strip(story.ref("one"))
    await story.ordering.order("one", databaseName=SCHEMA)
    await story.turns(6)
    assert LEFT in (await reported(story, story.ref("one")))[1]
    assert SCHEMA not in str(story.engine.roles)


@pytest.mark.parametrize(("delivered", "generation"), [(True, 1), (False, 2)], ids=["same namespace", "next team"])
@pytest.mark.parametrize("kind", ["user", "service"])
@story_test
async def test_leftover_password_is_kept_only_if_it_is_still_delivered(story, kind, delivered, generation):
    ref = story.part("two", "user") if kind == "user" else story.service
    spec = {} if kind == "user" else {"account": {"project": {"name": "billing", "create": True}}}
    await story.order(ref, **spec)
    await story.turns(14, 1)
    former = (await story.auth(ref))["password"]
    await story.strip(ref)
    for plural, namespace, name in list(story.admin.objects):
        if not delivered and namespace == story.tenant and name.startswith(ref.name):
            del story.admin.objects[plural, namespace, name]
    await story.order(ref, **spec)
    await story.turns(16, 1)
    live = await story.world.live(ref)
    assert ready(live)
    assert live["status"].get("account", live["status"])["passwordGeneration"] == generation
    assert ((await story.auth(ref))["password"] == former) == delivered


# -- other people's endpoints ------------------------------------------------------------------------------------------


def add_endpoint(story, service, interface):
    (declared,) = endpoints(interface)
    return story.keystone.create("Endpoint", {**declared, "serviceID": service, "enabled": True}, SOMEBODY)


@entry_test
async def test_an_entry_never_takes_over_an_endpoint_with_its_interface_and_url(story):
    theirs = add_endpoint(story, await served_entry(story), "internal")
    await story.edit(story.one, endpoints=endpoints("public", "internal"))
    await story.turns(6)
    assert (await reported(story, story.one))[0] == "ServiceCollision"

    await story.delete("one")
    await story.rests()
    assert await story.find("one") is None
    assert theirs in story.keystone.rows


@entry_test
async def test_service_with_a_foreign_endpoint_stays_if_the_plane_is_deleted_first(story):
    theirs = add_endpoint(story, await served_entry(story), "internal")
    await story.world.delete_plane()
    await story.delete("one")
    await story.turns(6)
    assert theirs in story.keystone.rows
    assert not [name for _, _, name in story.admin.objects if "-catalogentry-" in name]


@entry_test
async def test_an_edit_of_the_url_leaves_a_disabled_endpoint_disabled(story):
    await served_entry(story)
    story.rows("Endpoint")[0]["enabled"] = False
    await story.edit(story.one, endpoints=endpoints("public", host="moved.example.org"))
    await story.turns(8)
    (row,) = story.rows("Endpoint")
    assert (row["enabled"], row["url"]) == (False, "https://moved.example.org/public")
    assert "is disabled in Keystone" in (await reported(story, story.one))[1]

    row["enabled"] = True
    await story.turns(20)
    assert ready(await story.find("one"))
