"""Roles that are taken away, and deletions that concern others: the product's steps against the fakes."""

import logging

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_APPLICATION_CREDENTIAL, SECRET
from activities.api.orders.identity import OrderRef
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, roles_of, story_test
from tests.support.tenants import ROLE, prefix

PAIR = {"userRef": {"name": "one-user"}, "projectRef": {"name": "one-project"}}


async def second_role(story):
    """Orders the role reader beside member."""
    ref, others = OrderRef(kind=ROLE, cluster="", namespace=story.tenant, name="second"), story.all_refs()
    story.all_refs, story.orders = lambda: [*others, ref], ()
    await story.order(ref, role="reader", **PAIR)
    return ref


async def allow(story, *roles):
    entries = [{"namespace": story.tenant, "allowedRoles": roles}] if roles else []
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": entries}})


async def generation(story):
    return (await story.world.live(story.part("one", "credential")))["status"]["credentialGeneration"]


async def roles_in_token(story):
    return story.keystone.token_for(await story.auth(story.part("one", "credential"))).roles


# -- roles ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("upgraded", [False, True])
@story_test
async def test_role_assigned_later_rotates_the_credential_once_but_a_release_upgrade_does_not(story, upgraded):
    if upgraded:
        name, unmarked = f"{prefix(story.part('one', 'credential'))}credential-v1", {"c5c3.io/credential-roles": None}
        await story.admin.patch(KORC_APPLICATION_CREDENTIAL, story.plane, name, {"metadata": {"annotations": unmarked}})
    await story.turns(6)
    assert await generation(story) == 1
    await second_role(story)
    await story.turns(12)
    await story.turns(12, 3 * 3600)
    assert (await generation(story), await roles_in_token(story)) == (2, {"member", "reader"})


@story_test
async def test_a_credential_that_has_lost_all_its_roles_is_replaced_within_a_grace_period(story):
    await story.is_rotated("credential")
    await story.turns(6)
    await story.role_is_replaced("reader")
    await story.turns(30)
    assert (await generation(story), await roles_in_token(story)) == (3, {"reader"})


@pytest.mark.row("R14")
@story_test
async def test_deleting_the_last_role_waits_for_credentials_and_blocks_rotation_unlike_other_roles(story):
    second, first = await second_role(story), story.part("one", "role")
    await story.edit(story.part("one", "credential"), rotation={"gracePeriod": "0s"})
    await story.turns(20)
    await story.delete_order(first)
    await story.turns(1)
    await story.delete_order(second)
    await story.turns(16)
    assert await story.world.find(first) is None
    assert (roles_of(story, "one-user"), await roles_in_token(story)) == (["reader"], {"reader"})
    assert (await reported(story, second))[0] == "ReferencedByApplicationCredentials"

    await story.edit(story.part("one", "credential"), credentialGeneration=3)
    await story.turns(8)
    reason, message = await reported(story, story.part("one", "credential"))
    assert (reason, "last role on the project is being deleted" in message) == ("NoRoleOnProject", True)
    assert await generation(story) == 2


@pytest.mark.row("AC03")
@story_test
async def test_a_role_that_is_no_longer_allowed_goes_into_no_new_credential(story):
    credential, another = story.part("one", "credential"), story.part("two", "credential")
    await allow(story, "reader")
    await story.turns(4)
    assert ready(await story.world.live(credential))
    await story.is_rotated("credential")
    await story.order(another, **PAIR)
    await story.turns(8)
    for ref in (credential, another):
        reason, message = await reported(story, ref)
        assert (reason, "assigns the role 'member'" in message) == ("RoleNotAllowed", True)
    assert len(story.keystone.names("ApplicationCredential")) == 1

    await story.delete_order(another)
    await second_role(story)
    await story.delete_order(story.part("one", "role"))
    await story.turns(30)
    assert (await generation(story), await roles_in_token(story)) == (2, {"reader"})


# -- the delivered Secret ---------------------------------------------------------------------------------------------


async def held_and_deleted(story, part, finalizer):
    """Deletes an order whose delivered Secret has this finalizer. Returns the order and its login."""
    ref = story.service if part == "service" else story.part("two" if part == "user" else "one", part)
    await story.order(
        ref, **({"account": {"project": {"name": "one-project"}, "roles": ["member"]}} if part == "service" else {})
    )
    await story.turns(16, 1)
    await story.admin.patch(SECRET, ref.namespace, f"{ref.name}-credentials", {"metadata": {"finalizers": [finalizer]}})
    auth = await story.auth(ref)
    await story.delete_order(ref)
    return ref, auth


@pytest.mark.parametrize("end", ["released", "ten minutes", "de-listed"])
@pytest.mark.parametrize("part", ["credential", "user", "service"])
@story_test
async def test_deletion_gives_korc_time_to_remove_objects_that_use_the_delivered_secret(story, part, end):
    ref, auth = await held_and_deleted(story, part, "openstack.k-orc.cloud/network")
    await story.turns(12)
    reason, message = await reported(story, ref)
    assert (reason, "openstack.k-orc.cloud/network" in message) == ("SecretInUse", True)
    assert story._token(auth)
    secret = await story.admin.get(SECRET, ref.namespace, f"{ref.name}-credentials")
    assert "deletionTimestamp" in secret["metadata"], "K-ORC releases only a Secret that is being deleted"

    if end == "released":
        await story.admin.patch(SECRET, ref.namespace, f"{ref.name}-credentials", {"metadata": {"finalizers": None}})
    elif end == "de-listed":
        await (story.registered.listed() if part == "service" else allow(story))
    await story.turns(1, 480 if end == "ten minutes" else 1)
    await story.turns(16, 1)
    assert story._token(auth) is None
    assert await story.world.find(ref) is None


@pytest.mark.parametrize("part", ["credential", "user", "service"])
@story_test
async def test_another_finalizer_on_the_delivered_secret_delays_nothing(story, part):
    ref, auth = await held_and_deleted(story, part, "example.org/veto")
    await story.turns(16, 1)
    assert story._token(auth) is None
    assert await story.world.find(ref) is None


# -- the catalog ------------------------------------------------------------------------------------------------------


async def with_another_region(story, **catalog):
    endpoints = [{"interface": "public", "url": "https://one.example.org"}]
    await story.order(story.service, catalog={"serviceType": "rating", "endpoints": endpoints, **catalog})
    await story.turns(12)
    service = story.keystone.id_of("Service", "billing")
    fields = {"serviceID": service, "interface": "public", "url": "https://two.example.org"}
    return service, story.keystone.create("Endpoint", fields, SOMEBODY)


@pytest.mark.parametrize("how", ["deleted", "block removed"])
@story_test
async def test_service_with_foreign_endpoints_stays_and_is_logged(story, how, caplog):
    service, theirs = await with_another_region(story)
    with caplog.at_level(logging.INFO, "activities"):
        await (story.delete_order(story.service) if how == "deleted" else story.edit(story.service, catalog=None))
        await story.turns(14)
    assert story.keystone.list("Endpoint", {"serviceID": service}) == [theirs]
    assert not [name for _, _, name in story.admin.objects if name.startswith(prefix(story.service))]
    assert any(f"service 'billing' ({service}) stays in the catalog" in each for each in caplog.messages)


@pytest.mark.parametrize("requests", range(8))
@story_test
async def test_a_failed_search_for_endpoints_deletes_no_service(story, requests):
    _, theirs = await with_another_region(story)
    story.keystone.stops_after = requests
    await story.delete_order(story.service)
    await story.turns(10)
    await story.heals()
    await story.turns(14)
    assert await story.world.find(story.service) is None
    assert theirs in story.keystone.rows


@pytest.mark.parametrize("how", ["deleted", "block removed"])
@story_test
async def test_an_adopted_service_is_deleted_with_all_its_endpoints(story, how):
    service, theirs = await with_another_region(story, adopt=True)
    story.keystone.rows[theirs].maker = story.keystone.rows[service].maker
    await (story.delete_order(story.service) if how == "deleted" else story.edit(story.service, catalog=None))
    await story.turns(10)
    assert service not in story.keystone.rows
