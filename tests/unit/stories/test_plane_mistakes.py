"""A mistake in a ControlPlane affects only its own orders, grants nothing, and blocks no teardown or `revoke`."""

import json
from copy import deepcopy
from random import Random

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import parse_plane
from activities.api.planes.plane_spec import AssignmentFields
from tests.support.registry import REGISTRY
from tests.support.stories import revoke_command, targets
from tests.support.stories.database_access import connected
from tests.support.stories.databases import Databases
from tests.support.stories.edge_team import ANN, ANNS_ROLE, BOB, SHOP, SPECS, on_edge, team_test
from tests.support.stories.entries import Entries
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test
from tests.support.stories.vhosts import Vhosts
from tests.support.tenants import PROJECT, USER
from watcher.index.planes import PlaneViews
from worker.cli.doctor import assignments

EDGE = {"name": "edge-1"}


def stored(story):
    """The ControlPlane in the fake API server. A change of it bypasses the CRD."""
    return story.admin.objects[CONTROL_PLANE.plural, story.plane, "cp"]


async def set_entries(story, *entries):
    await story.edit_plane(namespaceAssignments=[])
    stored(story)["spec"]["namespaceAssignments"] = list(entries)


async def add_to_entries(story, **keys):
    await set_entries(story, *({**entry, **keys} for entry in stored(story)["spec"]["namespaceAssignments"]))


async def placed(story, ref, **spec):
    await story.order(ref, **spec)
    await targets.turns(story, ref, count=6)
    return await reported(story, ref)


def objects_of(story, ref):
    return [
        place
        for place, live in story.admin.objects.items()
        if place[1] == story.plane and ref.name in json.dumps(live["metadata"])
    ]


async def is_deleted(story, ref):
    await story.world.delete(ref)
    await targets.turns(story, ref, count=10)
    return await story.world.find(ref) is None


@team_test
async def test_unknown_key_freezes_only_new_orders_until_it_is_removed(story):
    entries = deepcopy(stored(story)["spec"]["namespaceAssignments"])
    await add_to_entries(story, retainProject=True)
    await story.run(*SPECS, *story.refs("one"), count=1)
    assert [ref for ref in (*SPECS, *story.refs("one")) if not await story.is_ready(ref)] == []

    new = on_edge(USER, "newcomer")
    reason, message = await placed(story, new)
    assert reason == "AssignmentInvalid"
    assert "has the unknown key 'retainProject'" in message
    assert not (await story.world.live(new))["metadata"].get("finalizers")
    assert objects_of(story, new) == []

    await set_entries(story, *entries)
    await story.run(new)
    assert await story.is_ready(new)


@pytest.mark.parametrize("kind", [Databases, Vhosts, Entries])
def test_unknown_key_spares_the_provisioned_order_of_the_other_kinds(kind):
    @in_memory(kind)
    async def check(story):
        await story.is_placed("one")
        await story.turns(10)
        await add_to_entries(story, clusterRef=EDGE)
        await story.is_placed("two")
        for name, is_frozen in (("one", False), ("two", True)):
            await story.world.reconcile(story.ref(name))
            assert ((await reported(story, story.ref(name)))[0] == "AssignmentInvalid") is is_frozen
        assert ready(await story.find("one"))

    check()


@team_test
async def test_forged_finalizer_and_status_do_not_make_an_order_provisioned(story):
    await add_to_entries(story, retainProject=True)
    forged, original = on_edge(USER, "forged"), await story.world.live(ANN)
    await story.order(forged)
    await targets.write(story, forged, {"metadata": {"finalizers": original["metadata"]["finalizers"]}})
    await story.forge(forged, **original["status"])
    await story.world.reconcile(forged)
    assert (await reported(story, forged))[0] == "AssignmentInvalid"
    assert objects_of(story, forged) == []


@in_memory(Databases)
async def test_retained_schema_does_not_make_a_recreated_order_provisioned(story):
    await connected(story)
    ref = await targets.on_target(story)
    await story.order(ref, deletionPolicy="Retain")
    await targets.turns(story, ref, count=20)
    assert ready(await story.world.live(ref))
    assert await is_deleted(story, ref)
    await add_to_entries(story, retainProject=True)
    assert (await placed(story, ref))[0] == "AssignmentInvalid"


@team_test
async def test_snake_case_keys_keep_their_meaning_only_for_provisioned_orders(story):
    await set_entries(story, {"namespace": story.tenant, "target_cluster_ref": EDGE, "allowed_roles": ["member"]})
    await story.run(ANN, SHOP, ANNS_ROLE, count=1)
    assert await story.is_ready(ANNS_ROLE)
    assert (await placed(story, on_edge(USER, "newcomer")))[0] == "AssignmentInvalid"


@pytest.mark.parametrize(
    "mistake",
    [
        {"targetClusterRef": EDGE, "allowedRole": ["reader"]},
        {"targetClusterRef": EDGE, "allowedRoles": "reader"},
        {"targetClusterRef": "edge-1"},
        {"clusterRef": EDGE},
        {"cluster": "edge-1"},
    ],
    ids=str,
)
@team_test
async def test_entry_with_a_mistake_does_not_fall_back_to_a_prefix(story, mistake):
    prefix = {"namespace": "team-*", "targetClusterRef": EDGE}
    await set_entries(story, prefix, {"namespace": story.tenant, **mistake})
    assert (await placed(story, on_edge(PROJECT, "newcomer")))[0] == "AssignmentInvalid"


@team_test
async def test_mistake_on_one_cluster_does_not_freeze_the_same_name_on_another(story):
    prefix = {"namespace": "team-*", "targetClusterRef": EDGE}
    await set_entries(story, prefix, {"namespace": story.tenant, "retainProject": True})
    assert (await placed(story, on_edge(PROJECT, "newcomer")))[0] == "AllReady"


@team_test
async def test_order_on_the_cluster_that_a_misspelled_entry_meant_names_the_key(story):
    await set_entries(story, {"namespace": story.tenant, "clusterRef": EDGE})
    reason, message = await placed(story, on_edge(PROJECT, "newcomer"))
    assert reason == "NamespaceNotAssigned"
    assert "the unknown key 'clusterRef'" in message


@story_test
async def test_unknown_key_in_the_registrations_freezes_only_new_services(story):
    await story.service_is_placed()
    await story.turns(10)
    await story.edit_plane(korc={"serviceRegistrations": {"deniedNamespaces": [story.tenant]}})
    await story.world.reconcile(story.service)
    assert ready(await story.world.live(story.service))

    new = story.service.model_copy(update={"name": "newcomer"})
    reason, message = await placed(story, new, account={"project": {"name": "newcomer", "create": True}})
    assert reason == "AssignmentInvalid"
    assert "'deniedNamespaces'" in message
    assert (await placed(story, OrderRef(kind=PROJECT, cluster="", namespace=story.tenant, name="p")))[0] == "AllReady"


@team_test
async def test_invalid_value_freezes_a_provisioned_order_and_retains_its_project(story):
    project = on_edge(PROJECT, "kept")
    await placed(story, project, deletionPolicy="Delete")
    (project_id,) = story.made_by(project)
    await add_to_entries(story, retainProjects="always")
    await story.world.reconcile(project)
    assert (await reported(story, project))[0] == "AssignmentInvalid"
    assert await is_deleted(story, project)
    assert project_id in story.keystone.rows


@pytest.mark.parametrize(
    ("keys", "is_retained"),
    [
        *(({key: True}, True) for key in ("retainProject", "retain", "retianProjects")),
        ({"comment": "previews"}, False),
        ({"allowProjects": True}, False),
    ],
    ids=str,
)
@team_test
async def test_misspelled_retain_projects_retains_the_project(story, keys, is_retained):
    project = on_edge(PROJECT, "kept")
    await placed(story, project, deletionPolicy="Delete")
    (project_id,) = story.made_by(project)
    await add_to_entries(story, **keys)
    assert await is_deleted(story, project)
    assert (project_id in story.keystone.rows) is is_retained


@pytest.mark.parametrize("mistake", [{"secret_store_ref": "openbao"}, {"secretStoreRef": "openbao"}], ids=str)
@team_test
async def test_invalid_neighbor_does_not_block_a_deletion_or_revoke(story, mistake):
    spec = {**deepcopy(stored(story)["spec"]), "namespaceAssignments": []}
    await story.admin.create(CONTROL_PLANE, {"metadata": {"namespace": story.plane, "name": "a"}, "spec": spec})
    story.admin.objects[CONTROL_PLANE.plural, story.plane, "a"]["spec"] |= mistake
    user = on_edge(USER, "leaver")
    await placed(story, user)
    assert await is_deleted(story, user)
    assert story.made_by(user) == []
    await revoke_command.revoked(story)


@team_test
async def test_orders_of_an_invalid_plane_say_so_and_can_be_deleted_and_revoked(story):
    user = on_edge(USER, "leaver")
    await placed(story, user)
    await story.edit_plane(quotaEndpoints={})
    stored(story)["spec"]["quotaEndpoints"] = ["https://nova.example.org"]
    for ref in (BOB, story.service):
        await story.service_is_placed()
        await story.world.reconcile(ref)
        reason, message = await reported(story, ref)
        assert reason == "ControlPlaneInvalid"
        assert "spec.quotaEndpoints" in message
    assert await is_deleted(story, user)
    assert story.made_by(user) == []
    assert story.logins()
    await revoke_command.revoked(story)
    assert not await can_log_in(story)


async def can_log_in(story):
    return story._token(await story.auth(story.part("one", "credential"))) is not None


KEYS = [
    *(name for field, declared in AssignmentFields.model_fields.items() for name in (field, declared.alias)),
    *("name", "domainName", "id", "compute", "cores", "clusterRef", "invalid", "unknownKeys", ""),
]


def arbitrary(dice, names, depth=3):
    scalars = [None, True, False, 0, -7, 1.5, 10**30, "", "member", "x" * 300, *names]
    shape = dice.choice(("scalar", "list", "object")) if depth else "scalar"
    if shape == "list":
        return [arbitrary(dice, names, depth - 1) for _ in range(dice.randrange(3))]
    if shape == "object":
        return {key: arbitrary(dice, names, depth - 1) for key in dice.sample(KEYS, dice.randrange(4))}
    return dice.choice(scalars)


def arbitrary_entries(dice, *namespaces):
    """Returns entries with any keys and values for these namespaces, and items that are not entries."""
    names = [*namespaces, EDGE["name"]]
    entries = [arbitrary(dice, names) for _ in range(5)]
    for _ in range(10):
        keys = {key: arbitrary(dice, names) for key in dice.sample(KEYS, dice.randrange(1, 4))}
        entries.append({**keys, "namespace": dice.choice(namespaces)})
    return dice.sample(entries, len(entries))


@pytest.mark.parametrize("seed", range(8))
@story_test
async def test_with_arbitrary_entries_revoke_finishes_and_a_bystander_stays_served(story, seed):
    entries = arbitrary_entries(Random(seed), story.tenant, "team-*", "other")
    await set_entries(story, *entries, {"namespace": "team-c"})
    bystander = OrderRef(kind=PROJECT, cluster="", namespace="team-c", name="bystander")
    assert (await placed(story, bystander))[0] == "AllReady"
    for ref in story.refs("one"):
        await story.world.reconcile(ref)

    assert await can_log_in(story)
    await revoke_command.revoked(story)
    assert not await can_log_in(story)
    await story.world.reconcile(bystander)
    assert ready(await story.world.live(bystander))


def test_arbitrary_entries_do_not_change_what_the_watcher_and_doctor_see_of_a_bystander():
    def plane(*entries):
        return {"metadata": {"namespace": "openstack", "name": "cp"}, "spec": {"namespaceAssignments": list(entries)}}

    valid = {"namespace": "team-c"}
    orders = [OrderRef(kind=kind.name, cluster="", namespace="team-c", name="a") for kind in REGISTRY]
    before = PlaneViews(plane(valid), REGISTRY)
    for seed in range(100):
        raw = plane(*arbitrary_entries(Random(seed), "team-a", "team-*"), valid)
        assert not PlaneViews(raw, REGISTRY).changed(before, orders), seed
        reports = [check.text for check in assignments.check_mistakes(parse_plane(raw))]
        assert reports, seed
        assert not any("team-c" in text for text in reports), seed
