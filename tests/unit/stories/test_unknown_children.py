"""Children and fields of a newer CobaltCore, which the product neither serves nor removes."""

import json

import pytest

from activities.api.kubernetes.kinds import (
    KORC_ENDPOINT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_SERVICE,
    KORC_USER,
    SECRET,
)
from activities.keystone.deletion.revocation import REVOKES
from activities.kinds.keystoneservice.manifests import role_slug
from tests.support.stories.entries import Entries
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants
from tests.support.tenants import prefix

READER = f"role-{role_slug('reader')}"
LOGIN = {"secretName": "absent", "cloudName": "a"}


class Migrated(Tenants):
    """A Ready KeystoneService with both blocks. The fake K-ORC ignores the children that a test adds."""

    async def begins(self) -> None:
        await self.registered.plane()
        await self.registered.order("billing")
        await self.turns(16, 1)
        assert ready(await self.world.live(self.service))

    async def add(self, kind, suffix, ref=None, **resource):
        """A reference that begins with `+` names a child of the order."""
        start = prefix(ref or self.service)
        sibling = next(live for (_, _, name), live in self.admin.objects.items() if name.startswith(start))
        meta = {"name": start + suffix, "namespace": self.plane, "labels": sibling["metadata"]["labels"]}
        resource = {key: value.replace("+", start) for key, value in resource.items()}
        spec = {"cloudCredentialsRef": LOGIN, "resource": resource}
        await self.admin.create(kind, {"metadata": meta} if kind == SECRET else {"metadata": meta, "spec": spec})
        return kind, self.plane, meta["name"]

    async def message(self, type_):
        return await self.registered.message(self.service, type_)

    async def add_domain_role(self):
        return await self.add(KORC_ROLE_ASSIGNMENT, "system", roleRef=f"+{READER}", userRef="+user", domainRef="d")


story_test = in_memory(Migrated)


@pytest.mark.row("S14")
@pytest.mark.parametrize(
    ("kind", "suffix", "resource"),
    [
        (KORC_ROLE_ASSIGNMENT, "assign-x", {"roleRef": f"+{READER}", "userRef": "+user", "domainRef": "d"}),
        (KORC_ROLE_ASSIGNMENT, "assign-x", {"roleRef": f"+{READER}", "userRef": "+user", "system": "all"}),
        (KORC_ROLE_ASSIGNMENT, "assign-x", {"roleRef": f"+{READER}", "userRef": "+user", "projectRef": "other"}),
        (KORC_ROLE_ASSIGNMENT, "assign-x", {"roleRef": f"+{READER}", "groupRef": "g", "projectRef": "+project"}),
        (KORC_ROLE, "role-managed", {"name": "custom"}),
        (KORC_USER, "second-user", {"name": "second"}),
        (SECRET, "extra", {}),
        (KORC_ENDPOINT, "endpoint-public-two", {"serviceRef": "+service", "interface": "public"}),
        (KORC_ENDPOINT, "endpoint-admin", {"serviceRef": "other", "interface": "admin"}),
    ],
    ids=str,
)
@story_test
async def test_child_unknown_to_this_release_is_kept_and_reported_until_the_order_is_deleted(
    story, kind, suffix, resource
):
    before = await story.registered.versions()
    child = await story.add(kind, suffix, **resource)
    await story.turns(4)
    assert before.items() <= (await story.registered.versions()).items()
    assert ready(await story.world.live(story.service))
    assert await story.admin.get(*child) is not None
    assert child[2] in await story.message("CatalogReady" if kind == KORC_ENDPOINT else "AccountReady")
    assert (await story.world.reconcile(story.service)).found, "the read-only check wants no write"

    await story.delete_order(story.service)
    await story.turns(30)
    assert (await story.world.find(story.service), await story.admin.get(*child)) == (None, None)


@story_test
async def test_removed_role_is_revoked_but_its_role_child_stays_while_an_unknown_child_uses_it(story):
    child = await story.add_domain_role()
    await story.registered.edit(story.service, account={"roles": []})
    await story.turns(20)
    assert ready(await story.world.live(story.service))
    assert await story.registered.names("Role", "RoleAssignment") == [f"Role/{READER}", "RoleAssignment/system"]

    await story.admin.delete(*child, (await story.admin.get(*child))["metadata"]["uid"])
    await story.turns(6)
    assert await story.registered.names("Role", "RoleAssignment") == []
    assert "not managed by c5c3-orders" not in await story.message("AccountReady")


@story_test
async def test_removing_the_account_deletes_only_unknown_children_that_refer_to_its_user(story):
    await story.add_domain_role()
    unrelated = await story.add(KORC_USER, "second-user", name="second")
    await story.registered.edit(story.service, account=None)
    await story.turns(20)
    assert await story.registered.names("Role", "RoleAssignment", "User") == ["User/second-user"]
    assert ready(await story.world.live(story.service))
    assert unrelated[2] in await story.message("AccountReady")


@story_test
async def test_fields_that_cobaltcore_has_served_are_named_in_the_conditions_and_change_no_child(story):
    limits = [{"resourceName": "image_count_total", "defaultLimit": 10}]
    await story.add(KORC_ROLE_ASSIGNMENT, "system", roleRef=f"+{READER}", userRef="+user", system="all")
    await story.turns(2)
    before = await story.registered.versions()
    await story.registered.edit(story.service, catalog={"registeredLimits": limits}, account={"systemRoles": ["a"]})
    await story.turns(2)
    assert ready(await story.world.live(story.service))
    assert await story.registered.versions() == before
    assert "spec.catalog.registeredLimits is not supported" in await story.message("CatalogReady")
    assert "spec.account.systemRoles is not supported" in await story.message("AccountReady")


@in_memory(Tenants)
async def test_service_with_limits_that_nobody_has_registered_is_delivered_but_not_ready(story):
    await story.registered.order("billing")
    await story.registered.edit(story.service, catalog={"registeredLimits": [{"resourceName": "image_count_total"}]})
    await story.turns(16, 1)
    conditions = await story.world.conditions(story.service)
    assert conditions["CatalogReady"]["reason"] == "RegisteredLimitsNotServed"
    assert [conditions[type_]["status"] for type_ in ("AccountReady", "Ready")] == ["True", "False"]
    assert story._token(await story.auth(story.service))
    assert (await story.world.live(story.service))["status"]["catalog"]["serviceID"] in story.keystone.rows
    await story.registered.edit(story.service, catalog={"registeredLimits": None})
    await story.turns(2)
    assert ready(await story.world.live(story.service))


class Tenant(Migrated):
    begins = Tenants.begins


@in_memory(Tenant)
async def test_role_assignment_keeps_and_reports_a_child_unknown_to_this_release(story):
    ref = story.part("one", "role")
    child = await story.add(KORC_ROLE_ASSIGNMENT, "domain", ref, roleRef="+role", groupRef="g", domainRef="d")
    await story.turns(2)
    assert ready(await story.world.live(ref))
    assert child[2] in await story.registered.message(ref, "AssignmentReady")


@story_test
async def test_the_revocation_of_a_groups_role_searches_for_that_group_and_scope(story):
    await story.add(KORC_ROLE_ASSIGNMENT, "group", roleRef=f"+{READER}", groupRef="g", domainRef="d")
    await story.delete_order(story.service)
    await story.world.torn_down(story.service)
    await story.turns(1, 1)
    annotations = [live["metadata"].get("annotations") or {} for live in story.admin.objects.values()]
    (recorded,) = [json.loads(each[REVOKES]) for each in annotations if REVOKES in each]
    assert recorded.keys() == {"roleRef", "groupRef", "domainRef"}


@in_memory(Entries)
async def test_catalog_entry_keeps_and_reports_an_endpoint_unknown_to_this_release(story):
    await story.is_placed("one")
    await story.turns(16, 1)
    service = await story.admin.get(KORC_SERVICE, story.plane, story.child_name("service"))
    name = story.child_name("endpoint-public-two")
    meta = {"name": name, "namespace": story.plane, "labels": service["metadata"]["labels"]}
    resource = {"serviceRef": story.child_name("service"), "interface": "public", "url": "https://two"}
    spec = {"cloudCredentialsRef": LOGIN, "resource": resource}
    await story.admin.create(KORC_ENDPOINT, {"metadata": meta, "spec": spec})
    await story.turns(4)
    assert ready(await story.find("one"))
    assert name in await story.registered.message(story.one, "CatalogReady")
