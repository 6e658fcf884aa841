"""A target cluster's administrator edits its MariaDBDatabase, and writes its status and metadata."""

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, DATABASE, LEASE, SECRET
from activities.api.specs.mariadbdatabase import REFRESH
from activities.kinds.mariadbdatabase import manifests
from activities.kinds.mariadbdatabase.sql import SchemaKey
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.mariadb import Schema
from tests.support.registry import REGISTRY
from tests.support.stories.database_access import connected
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.targets import forged_deletion, on_target, passes, set_uid, write
from tests.support.stories.tenants import reported


async def provisioned(story, **spec):
    mine = await on_target(story)
    await story.order(mine, databaseName="mine", **spec)
    await passes(story, mine, 6)
    assert ready(await story.world.live(mine))
    story.mariadb.schemas["mine"].tables = 3
    return mine


async def deleted(story, ref):
    await story.world.delete(ref)
    await passes(story, ref, 4)
    assert await story.world.find(ref) is None


async def leases_of(story, ref):
    leases = (await story.admin.list(LEASE, story.plane))["items"]
    return [lease for lease in leases if lease["spec"].get("holderIdentity") == ref.workflow_id]


async def delete_leases(story, ref):
    for lease in await leases_of(story, ref):
        await story.admin.delete(LEASE, story.plane, lease["metadata"]["name"], lease["metadata"]["uid"])


async def lose_database(story, ref):
    name = manifests.database_name(ref)
    live = await story.admin.patch(DATABASE, story.plane, name, {"metadata": {"finalizers": None}})
    await story.admin.delete(DATABASE, story.plane, name, live["metadata"]["uid"])


def granted_schemas(story):
    return {schema for schema, _ in story.mariadb.users.values()}


@pytest.mark.parametrize("has_database", [True, False], ids=["with its Database", "with only its generator"])
@in_memory(Databases)
async def test_edited_name_gives_no_access_and_is_reported_until_it_is_restored(story, has_database):
    story.mariadb.schemas["nova"] = Schema(SOMEBODY, tables=9)
    mine = await provisioned(story)
    claims, secret = await leases_of(story, mine), await story.ordering.delivered(mine)
    if not has_database:
        await lose_database(story, mine)
    await write(story, mine, {"spec": {"databaseName": "nova"}})
    await story.world.annotate(mine, REFRESH, "1")
    await passes(story, mine, 5)
    assert "Restore spec.databaseName to 'mine'" in (await reported(story, mine))[1]
    assert (granted_schemas(story), await leases_of(story, mine)) == ({"mine"}, claims)
    assert await story.ordering.delivered(mine) == secret

    await write(story, mine, {"spec": {"databaseName": "mine"}})
    await passes(story, mine, 6)
    assert ready(await story.world.live(mine))


@in_memory(Databases)
async def test_generator_without_a_role_proves_no_ownership(story):
    story.mariadb.schemas["nova"] = Schema(SOMEBODY, tables=9)
    mine = await provisioned(story)
    await lose_database(story, mine)
    story.engine.roles.clear()
    await write(story, mine, {"spec": {"databaseName": "nova"}})
    await passes(story, mine, 5)
    assert not story.engine.roles


@pytest.mark.parametrize("edit", [{"databaseName": "other"}, {"databaseName": "x' marker '"}, {}], ids=str)
@pytest.mark.parametrize("plane", ["cp", "gone"])
@in_memory(Databases)
async def test_edited_order_loses_its_access_and_keeps_its_data(story, edit, plane):
    mine = await provisioned(story, deletionPolicy="Delete")
    await write(story, mine, {"spec": {**edit, "controlPlaneRef": {"name": plane}}})
    await deleted(story, mine)
    is_edited = bool(edit) or plane != "cp"
    assert ("mine" in story.mariadb.schemas, len(await leases_of(story, mine))) == (is_edited, is_edited)
    assert not story.mariadb.users


@pytest.mark.parametrize("plane", ["cp", "gone"])
@pytest.mark.parametrize("has_claim", [True, False], ids=["claimed", "from CobaltCore"])
@in_memory(Databases)
async def test_deleting_an_edited_order_revokes_no_other_tenants_users(story, plane, has_claim):
    user = await connected(story)
    if not has_claim:
        await delete_leases(story, story.ref("one"))
    mine = await provisioned(story)
    await write(story, mine, {"spec": {"databaseName": SCHEMA, "controlPlaneRef": {"name": plane}}})
    await deleted(story, mine)
    assert (list(story.mariadb.users), len(story.mariadb.connections)) == ([user], 1)


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
@pytest.mark.parametrize("is_assigned", [True, False], ids=["assigned", "unassigned"])
@in_memory(Databases)
async def test_forged_status_revokes_and_claims_nothing(story, policy, is_assigned):
    user = await connected(story)
    await delete_leases(story, story.ref("one"))
    mine = await on_target(story, assigned=is_assigned)
    story.engine.calls.clear()
    status = {"roleName": manifests.role_name(mine, story.plane), "databaseName": SCHEMA}
    await forged_deletion(story, mine, status, databaseName=SCHEMA, deletionPolicy=policy)
    assert await story.world.find(mine) is None
    assert (list(story.mariadb.users), len(story.mariadb.connections)) == ([user], 1)
    assert not await leases_of(story, mine)
    assert not {"check", "kill", "run"} & set(story.engine.calls)
    assert bool(story.engine.calls) is is_assigned


@pytest.mark.parametrize("has_claims", [True, False], ids=["claimed", "from CobaltCore"])
@in_memory(Databases)
async def test_order_in_a_namespace_that_is_no_longer_assigned_is_still_revoked(story, has_claims):
    mine = await provisioned(story)
    if not has_claims:
        await delete_leases(story, mine)
    spec = (await story.admin.get(CONTROL_PLANE, story.plane, "cp"))["spec"]
    await story.edit_plane(namespaceAssignments=spec["namespaceAssignments"][:-1])
    await deleted(story, mine)
    assert (story.mariadb.users, story.engine.roles) == ({}, {})


@in_memory(Databases)
async def test_uid_of_a_lost_order_does_not_open_its_schema(story):
    lost = await provisioned(story)
    uid = (await story.world.live(lost))["metadata"]["uid"]
    await deleted(story, lost)
    await delete_leases(story, lost)
    other = lost.model_copy(update={"name": "other"})
    await story.order(other, databaseName="mine")
    set_uid(story.world.target, other, uid)
    await passes(story, other, 6)
    assert not story.mariadb.users


@pytest.mark.parametrize("spec", [{"databaseName": "scratch"}, {"controlPlaneRef": {"name": "gone"}}], ids=str)
@in_memory(Databases)
async def test_recreated_order_does_not_apply_its_policy_to_the_earlier_schema(story, spec):
    mine = await provisioned(story, deletionPolicy="Retain")
    status = (await story.world.live(mine))["status"]
    await write(story, mine, {"metadata": {"finalizers": None}})
    await story.world.delete(mine)
    secret = await story.ordering.secret(mine)
    await story.world.target.delete(SECRET, mine.namespace, "mine-credentials", secret["metadata"]["uid"])
    await story.order(mine, databaseName="mine", deletionPolicy="Delete")
    await write(story, mine, {"spec": spec, "metadata": {"finalizers": [REGISTRY[mine.kind].finalizer]}})
    await write(story, mine, {"status": status}, "status")
    story.world.target.objects["mariadbdatabases", mine.namespace, mine.name]["metadata"]["generation"] = 1
    await deleted(story, mine)
    assert (list(story.mariadb.schemas), story.mariadb.users) == (["mine"], {})


@pytest.mark.parametrize("text", ["", "a'b", "a\\", "a\n", "k" * 64])
def test_key_cannot_hold_text_that_would_leave_its_quotes(text):
    with pytest.raises(ValueError, match="not a valid SchemaKey"):
        SchemaKey(text)
