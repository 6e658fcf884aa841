"""A target cluster's administrator forges the name, the status or the UID of a project, user or catalog entry."""

from copy import deepcopy
from typing import NamedTuple

import pytest

from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_SERVICE, KORC_USER, LEASE, SECRET, Kind
from activities.keystone.children.adoption import KEYSTONE_ID
from activities.keystone.children.updates import ORDERED_NAME
from tests.support.fakes.keystone import INSTALLATION
from tests.support.registry import REGISTRY
from tests.support.stories.entries import endpoints
from tests.support.stories.known import in_memory
from tests.support.stories.projects import Projects
from tests.support.stories.story import ready
from tests.support.stories.targets import forged_deletion, on_target, passes, set_uid, write
from tests.support.stories.tenants import reported


class Case(NamedTuple):
    kind: str
    child: Kind
    spec: dict
    error: str


PROJECT = Case("KeystoneProject", KORC_PROJECT, {"projectName": "own", "deletionPolicy": "Delete"}, "ProjectError")
USER = Case("KeystoneUser", KORC_USER, {"userName": "own"}, "ServiceAccountError")
ENTRY = Case(
    "KeystoneCatalogEntry",
    KORC_SERVICE,
    {"serviceType": "own", "serviceName": "own", "endpoints": endpoints("public")},
    "CatalogError",
)
EDITS = [
    (PROJECT, "projectName", "atlas"),
    (PROJECT, "projectName", "admin"),
    (USER, "userName", "atlas"),
    (USER, "userName", "nova"),
    (ENTRY, "serviceType", "compute"),
    (ENTRY, "serviceName", "keystone"),
]
each_kind = pytest.mark.parametrize("case", [PROJECT, USER, ENTRY], ids=lambda case: case.kind)
story_test = in_memory(Projects)


def edits(selected):
    return pytest.mark.parametrize(("case", "field", "value"), selected, ids=[f"{f}={v}" for _, f, v in selected])


async def reference(story, case, **more):
    ref = await on_target(story, allowCatalogEntries=True, **more)
    await story.edit_plane(services={"keystone": {"mode": "Managed", "publicEndpoint": "https://id.example.org/v3"}})
    return ref.model_copy(update={"kind": case.kind})


async def provisioned(story, case):
    ref = await reference(story, case)
    await story.order(ref, **case.spec)
    await until_served(story, ref)
    await passes(story, ref, 2)
    return ref


async def until_served(story, ref):
    for _ in range(20):
        await passes(story, ref, 1)
        if is_served(await story.world.live(ref)):
            return
    pytest.fail(str(await reported(story, ref)))


def is_served(live):
    """No controller pushes a user's backup here, so its order is never Ready."""
    conditions = (live.get("status") or {}).get("conditions") or ()
    return ready(live) or any((each["type"], each["status"]) == ("UserReady", "True") for each in conditions)


async def child_of(story, case):
    children = (await story.admin.list(case.child, story.plane))["items"]
    return next((child for child in children if "resource" in child["spec"]), None)


async def possessions(story, ref):
    """Returns everything that an edit must leave as it is."""
    claims = sorted(lease["metadata"]["name"] for lease in (await story.admin.list(LEASE, story.plane))["items"])
    delivered = await story.world.target.get(SECRET, ref.namespace, f"{ref.name}-credentials")
    return deepcopy(story.keystone.rows), claims, delivered and delivered["data"]


async def recreate(story, ref, status, **spec):
    await write(story, ref, {"metadata": {"finalizers": None}})
    await story.world.delete(ref)
    await story.order(ref, **spec)
    if status:
        await write(story, ref, {"status": status}, "status")


async def torn_down(story, ref):
    await story.world.delete(ref)
    await passes(story, ref, 16)
    assert await story.world.find(ref) is None


@pytest.mark.parametrize("how", ["edited", "recreated with its status", "recreated"])
@edits(EDITS)
@story_test
async def test_edited_order_is_frozen_until_the_value_is_restored(story, case, field, value, how):
    story.keystone.create("Service", {"name": "nova", "type": "compute"}, INSTALLATION)
    ref = await provisioned(story, case)
    before = await possessions(story, ref)
    edit = {field: value, **({"passwordGeneration": 2} if case is USER else {})}
    if how == "edited":
        await write(story, ref, {"spec": edit})
    else:
        status = (await story.world.live(ref))["status"] if "status" in how else None
        await recreate(story, ref, status, **case.spec | edit)
    await passes(story, ref, 5)
    await story.world.reconcile(ref, resync=True)
    reason, message = await reported(story, ref)
    assert (reason, f"Restore spec.{field} to 'own'." in message) == (case.error, True), message
    assert ("leaves that resource in Keystone" in message) == (case is PROJECT)
    assert await possessions(story, ref) == before

    await write(story, ref, {"spec": {field: "own"}})
    await until_served(story, ref)


async def with_interim_name(story, case):
    ref = await reference(story, case)
    await story.order(ref, **case.spec)
    while await child_of(story, case) is None:
        await passes(story, ref, 1)
    return ref


@edits(EDITS[2:])
@story_test
async def test_child_with_an_interim_name_does_not_follow_an_edit(story, case, field, value):
    ref = await with_interim_name(story, case)
    _, claims, _ = await possessions(story, ref)
    await write(story, ref, {"spec": {field: value}})
    await passes(story, ref, 6)
    assert f"Restore spec.{field} to 'own'." in (await reported(story, ref))[1]
    assert (await child_of(story, case))["spec"]["resource"]["name"].startswith("c5c3-new-")
    assert (await possessions(story, ref))[1] == claims

    await write(story, ref, {"spec": {field: "own"}})
    await until_served(story, ref)
    assert ORDERED_NAME not in (await child_of(story, case))["metadata"]["annotations"]


@edits([(USER, "userName", "taken"), (ENTRY, "serviceName", "keystone")])
@story_test
async def test_interim_child_of_an_earlier_release_gets_no_claimed_or_reserved_name(story, case, field, value):
    if case is USER:
        rival = story.ref("rival").model_copy(update={"kind": case.kind})
        await story.order(rival, userName=value)
        await passes(story, rival, 2)
        await story.pause("rival")
        story.admin.objects = {key: live for key, live in story.admin.objects.items() if key[0] != "users"}
    ref = await with_interim_name(story, case)
    name = (await child_of(story, case))["metadata"]["name"]
    await story.admin.patch(case.child, story.plane, name, {"metadata": {"annotations": {ORDERED_NAME: None}}})
    await write(story, ref, {"spec": {field: value}})
    await passes(story, ref, 6)
    assert (await reported(story, ref))[0].endswith("Collision")
    assert (await child_of(story, case))["spec"]["resource"]["name"].startswith("c5c3-new-")


@each_kind
@story_test
async def test_manually_renamed_child_gets_the_claimed_name_back(story, case):
    ref = await provisioned(story, case)
    name = (await child_of(story, case))["metadata"]["name"]
    await story.admin.patch(case.child, story.plane, name, {"spec": {"resource": {"name": "other"}}})
    await passes(story, ref, 8)
    assert (await child_of(story, case))["spec"]["resource"]["name"] == "own"
    assert is_served(await story.world.live(ref))


@pytest.mark.parametrize("has_claims", [True, False])
@story_test
async def test_spare_claim_or_missing_claims_do_not_permit_a_rename(story, has_claims):
    """The order takes a claim on `spare` first, and loses that child. An order from CobaltCore has no claims."""
    ref = await reference(story, PROJECT)
    await story.order(ref, projectName="spare")
    await until_served(story, ref)
    child = (await child_of(story, PROJECT))["metadata"]
    await story.admin.delete(KORC_PROJECT, story.plane, child["name"], child["uid"])
    await write(story, ref, {"spec": {"projectName": "own"}})
    await passes(story, ref, 8)
    if not has_claims:
        story.admin.objects = {key: live for key, live in story.admin.objects.items() if key[0] != "leases"}
    await write(story, ref, {"spec": {"projectName": "spare"}})
    await passes(story, ref, 6)
    assert story.keystone.names("Project") == ["own"]
    assert "Restore spec.projectName to 'own'." in (await reported(story, ref))[1]


@story_test
async def test_claim_of_an_earlier_release_permits_no_other_spelling(story):
    """That claim has the name of today's claim for the spelling in lowercase."""
    ref = await provisioned(story, ENTRY)
    name = (await child_of(story, ENTRY))["metadata"]["name"]
    await story.admin.patch(KORC_SERVICE, story.plane, name, {"spec": {"resource": {"name": "OWN"}}})
    await passes(story, ref, 4)
    assert "Restore spec.serviceName to 'OWN'." in (await reported(story, ref))[1]


@pytest.mark.parametrize("has_claims", [True, False], ids=["edited in an earlier release", "from CobaltCore"])
@edits(EDITS[4:])
@story_test
async def test_service_keeps_a_reserved_value_only_if_it_was_created_with_it(story, case, field, value, has_claims):
    ref = await provisioned(story, case)
    name = (await child_of(story, case))["metadata"]["name"]
    change = {field.removeprefix("service").lower(): value}
    await story.admin.patch(KORC_SERVICE, story.plane, name, {"spec": {"resource": change}})
    await write(story, ref, {"spec": {field: value}})
    if not has_claims:
        story.admin.objects = {key: live for key, live in story.admin.objects.items() if key[0] != "leases"}
    await passes(story, ref, 4)
    assert (await reported(story, ref))[0] == ("ServiceCollision" if has_claims else "AllReady")
    if has_claims:
        await write(story, ref, {"spec": {field: "own"}})
        await until_served(story, ref)
        assert story.keystone.list("Service", {"name": "own", "type": "own"})


@pytest.mark.parametrize("plane", ["cp", "missing"])
@story_test
async def test_deleting_an_edited_project_retains_it(story, plane):
    ref = await provisioned(story, PROJECT)
    await write(story, ref, {"spec": {"projectName": "atlas", "controlPlaneRef": {"name": plane}}})
    await torn_down(story, ref)
    assert story.keystone.names("Project") == ["own"]
    assert await child_of(story, PROJECT) is None


@edits([EDITS[2], EDITS[4]])
@story_test
async def test_deleting_an_edited_user_or_entry_removes_what_its_children_have(story, case, field, value):
    theirs = story.keystone.add(case.child.kind, "atlas", **({"type": value} if case is ENTRY else {}))
    ref = await provisioned(story, case)
    await write(story, ref, {"spec": {field: value}})
    await write(story, ref, {"status": {"userID": theirs, "serviceID": theirs}}, "status")
    await torn_down(story, ref)
    assert (story.made_for_orders(), theirs in story.keystone.rows) == ({}, True)


@pytest.mark.parametrize("assigned", [True, False])
@each_kind
@story_test
async def test_deleting_an_order_without_children_touches_nothing(story, case, assigned):
    theirs = story.keystone.add(case.child.kind, "own", **({"type": "own"} if case is ENTRY else {}))
    ref = await reference(story, case, assigned=assigned)
    version = story.admin.version
    status = {"userID": theirs, "serviceID": theirs, "projectID": theirs, "projectName": "own", "domainName": "Default"}
    await forged_deletion(story, ref, status, **case.spec)
    assert await story.world.target.get(REGISTRY.resources[ref.kind], ref.namespace, ref.name) is None
    assert story.admin.version == version


@pytest.mark.parametrize(
    ("field", "value", "reason"),
    [
        ("projectName", "second", "ProjectError"),
        ("projectName", "theirs", "ProjectNotAllowed"),
        ("projectName", "admin", "ProjectCollision"),
        ("domainName", "corp", "ProjectNotAllowed"),
    ],
)
@story_test
async def test_edited_order_for_an_existing_project_keeps_its_import(story, field, value, reason):
    ids = {name: story.keystone.add("Project", name) for name in ("own", "second", "theirs")}
    allowed = [{"name": name, "domainName": "Default", "id": ids[name]} for name in ("own", "second")]
    ref = await reference(story, PROJECT, allowedProjects=allowed)
    spec = {"projectName": "own", "domainName": "Default"}
    await story.order(ref, existing=True, **spec)
    await until_served(story, ref)
    await passes(story, ref, 2)
    version = story.admin.version
    await write(story, ref, {"spec": {field: value}})
    await passes(story, ref, 3)
    found, message = await reported(story, ref)
    assert (found, f"Restore spec.{field} to {spec[field]!r}" in message) == (reason, True), message
    assert story.admin.version == version

    await write(story, ref, {"spec": spec})
    await until_served(story, ref)


# -- a forged status ---------------------------------------------------------------------------------------------------


async def with_forged_id(story, case):
    """Returns an order whose child has no recorded id, like one from CobaltCore, and whose status has another id."""
    ref = await provisioned(story, case)
    name = (await child_of(story, case))["metadata"]["name"]
    await story.admin.patch(case.child, story.plane, name, {"metadata": {"annotations": {KEYSTONE_ID: None}}})
    await write(story, ref, {"status": {"userID": "f" * 32, "serviceID": "f" * 32}}, "status")
    await passes(story, ref, 4)
    assert (await reported(story, ref))[0].endswith("Collision")
    return ref


@pytest.mark.parametrize("case", [USER, ENTRY], ids=lambda case: case.kind)
@story_test
async def test_forged_id_lets_no_user_or_service_outlive_its_order(story, case):
    await torn_down(story, await with_forged_id(story, case))
    assert not story.made_for_orders()


@story_test
async def test_order_with_another_id_in_its_status_resumes_once_the_id_is_recorded(story):
    ref = await with_forged_id(story, USER)
    child = await child_of(story, USER)
    assert f"{child['metadata']['name']} {KEYSTONE_ID}=ID`" in (await reported(story, ref))[1]
    record = {"metadata": {"annotations": {KEYSTONE_ID: child["status"]["id"]}}}
    await story.admin.patch(KORC_USER, story.plane, child["metadata"]["name"], record)
    await until_served(story, ref)


@story_test
async def test_forged_id_does_not_pass_off_a_foreign_service_as_the_orders_own(story):
    ref = await with_interim_name(story, ENTRY)
    theirs = story.keystone.add("Service", "own", type="own")
    for _ in range(8):
        await write(story, ref, {"status": {"serviceID": theirs}}, "status")
        await passes(story, ref, 1)
    assert story.keystone.list("Service", {"name": "own"}) == [theirs]


# -- a copied UID ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("cluster", ["", "edge-1"])
@story_test
async def test_copied_uid_adopts_no_retained_project_when_the_probe_misses_it(story, cluster):
    """K-ORC reports a failed search as an empty result."""
    mine = await reference(story, PROJECT)
    victim = mine if cluster else story.ref("victim")
    await story.order(victim, projectName="atlas", deletionPolicy="Retain")
    await until_served(story, victim)
    live = await story.world.live(victim)
    await torn_down(story, victim)

    await story.order(mine, projectName="atlas")
    set_uid(story.world.target, mine, live["metadata"]["uid"])
    row = story.keystone.rows.pop(live["status"]["projectID"])
    while await child_of(story, PROJECT) is None:
        await passes(story, mine, 1)
    story.keystone.rows[live["status"]["projectID"]] = row
    await passes(story, mine, 8)
    assert (await reported(story, mine))[0] == "ProjectCollision"


@story_test
async def test_copied_uid_adopts_no_user_that_is_being_created(story):
    mine = await reference(story, USER)
    victim = story.ref("victim").model_copy(update={"kind": USER.kind})
    await story.order(victim)
    while not story.keystone.names("User"):
        await story.world.reconcile(victim)
        await story.others_act()
    await story.order(mine, userName="own")
    set_uid(story.world.target, mine, (await story.world.live(victim))["metadata"]["uid"])
    await until_served(story, mine)
    await until_served(story, victim)
    assert sorted(story.keystone.names("User")) == ["own", "victim"]
    users = [(await story.world.live(ref))["status"]["userID"] for ref in (mine, victim)]
    assert [story.keystone.rows[id_].fields["name"] for id_ in users] == ["own", "victim"]
    assert "victim" in story.keystone.rows[users[1]].maker
