"""An order that breaks the rules of its CRD is frozen, and can still be restored or deleted."""

import json
from copy import deepcopy
from unittest import mock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_ENDPOINT, LEASE
from activities.api.validation import rules
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.stories import targets
from tests.support.stories.database_access import connected
from tests.support.stories.databases import Databases
from tests.support.stories.entries import Entries
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.targets import on_target, set_uid, turns, write
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts
from tests.support.world import run

MARKER = "x' marker, '"


async def frozen_message(story, ref):
    """Returns the message of an order that reports SpecInvalid."""
    condition = (await story.world.conditions(ref))[REGISTRY[ref.kind].condition_types[0]]
    assert (condition["status"], condition["reason"]) == ("False", "SpecInvalid"), condition
    return condition["message"]


async def becomes_ready(story, ref):
    for _ in range(20):
        await turns(story, ref, count=1)
        if ready(await story.world.live(ref)):
            return
    raise AssertionError(await story.world.conditions(ref))


async def provisioned(story, ref, **spec):
    await story.order(ref, **spec)
    await becomes_ready(story, ref)
    return ref


async def database(story):
    await connected(story)
    return await provisioned(story, await on_target(story), databaseName="ours", deletionPolicy="Delete")


async def delete(story, ref):
    await story.world.delete(ref)
    await turns(story, ref, count=8)
    assert await story.world.find(ref) is None


def objects_of(story, ref):
    return [place for place, live in story.admin.objects.items() if ref.name in json.dumps(live["metadata"])]


@in_memory(Databases)
async def test_new_invalid_order_gets_no_finalizer_and_no_claim(story):
    ref = await on_target(story)
    await story.order(ref, databaseName=MARKER)
    await turns(story, ref, count=2)
    assert await frozen_message(story, ref) == (
        "spec.databaseName must consist of letters, digits and underscores, but is \"x' marker, '\". The order is"
        " frozen (not reconciled). Correct the order, or undo the edit that caused this."
    )
    assert not (await story.world.live(ref))["metadata"].get("finalizers")
    assert objects_of(story, ref) == []


@in_memory(Databases)
async def test_order_with_an_invalid_name_says_what_to_restore_and_is_ready_with_it(story):
    ref = await database(story)
    await write(story, ref, {"spec": {"databaseName": MARKER}})
    await turns(story, ref, count=1)
    assert (await frozen_message(story, ref)).endswith("Restore spec.databaseName to 'ours'.")
    await write(story, ref, {"spec": {"databaseName": "ours"}})
    await turns(story, ref, count=2)
    assert ready(await story.world.live(ref))


@pytest.mark.parametrize(
    ("part", "edit", "advice"),
    [
        ("user", {"userName": MARKER}, "spec.userName to 'one-user'"),
        ("project", {"projectName": MARKER}, "spec.projectName to 'one-project'"),
        ("role", {"role": MARKER}, "spec.role to 'member'"),
        (
            "role",
            {"userRef": 7, "projectRef": {"name": ""}},
            "spec.userRef.name to 'one-user' and spec.projectRef.name to 'one-project'",
        ),
        ("credential", {"userRef": {"name": 7}}, "spec.userRef.name to 'one-user'"),
    ],
)
@in_memory(Tenants)
async def test_message_has_the_original_value_of_an_immutable_field(story, part, edit, advice):
    ref = story.part("one", part)
    await story.edit(ref, **edit)
    await story.world.reconcile(ref)
    assert (await frozen_message(story, ref)).endswith(f"Restore {advice}.")


@pytest.mark.parametrize(
    "spec",
    [
        {"secret": {"caFile": MARKER}},
        {"controlPlaneRef": {"name": "missing"}},
        {"controlPlaneRef": {"namespace": "../secrets"}},
        "no object",
    ],
    ids=str,
)
@in_memory(Databases)
async def test_deleting_an_invalid_order_revokes_its_users_and_retains_its_schema(story, spec):
    ref = await database(story)
    user = (await story.ordering.delivered(ref))["username"]
    await write(story, ref, {"spec": spec})
    await delete(story, ref)
    assert "ours" in story.mariadb.schemas
    assert user not in story.mariadb.users or spec == "no object"


@pytest.mark.parametrize(
    "status", ["text", {"conditions": [7, {"type": {}}], "roleName": [], "credentialsRefreshedAt": 7, "port": "x"}]
)
@in_memory(Databases)
async def test_malformed_status_and_metadata_count_as_unset(story, status):
    ref = await database(story)
    stored = story.world.target.objects["mariadbdatabases", ref.namespace, ref.name]
    malformed = {"labels": {"a b": "c", "d": 7}, "annotations": {"c5c3.io/refresh-credential": 7}}
    stored["metadata"] |= malformed
    stored["status"] = status
    await turns(story, ref, count=3)
    assert ready(await story.world.live(ref))
    story.world.target.objects["mariadbdatabases", ref.namespace, ref.name]["status"] = status
    await delete(story, ref)
    assert "ours" not in story.mariadb.schemas


@in_memory(Databases)
async def test_malformed_uid_freezes_the_order_and_reaches_no_other_system(story):
    ref = await database(story)
    statements, execute = [], story.mariadb.execute
    story.mariadb.execute = lambda statement, by: (statements.append(statement), execute(statement, by))[1]
    set_uid(story.world.target, ref, MARKER)
    await turns(story, ref, count=1)
    assert "metadata.uid must be a UUID" in await frozen_message(story, ref)
    await story.world.delete(ref)
    for _ in range(8):
        await turns(story, ref, count=1)
        objects = deepcopy(list(story.admin.objects.values()))
        for live in objects:
            if live["kind"] == LEASE.kind:
                # The teardown's own record has the UID as an opaque annotation, which it only compares.
                live["metadata"].pop("annotations", None)
        assert "marker" not in json.dumps([statements, objects])
    assert (await story.world.find(ref), "ours" in story.mariadb.schemas) == (None, True)


@pytest.mark.parametrize("plane", [{"name": "../../secrets/x"}, {"namespace": "a/secrets/x?"}], ids=str)
@in_memory(Entries)
async def test_plane_reference_cannot_change_a_request_path(story, plane):
    ref = await on_target(story, allowCatalogEntries=True)
    await story.order(ref, serviceType="dns", controlPlaneRef={"name": "cp", "namespace": story.plane, **plane})
    with mock.patch.object(story.admin.reads, "after", wraps=story.admin.reads.after) as reads:
        await story.world.reconcile(ref)
    reads.assert_not_called()
    reason = (await story.world.conditions(ref))["CatalogReady"]["reason"]
    assert reason == ("NamespaceNotAssigned" if "name" in plane else "SpecInvalid")


@pytest.mark.parametrize("meta", [{"name": "other"}, {"namespace": "kube-system"}, {"uid": None}], ids=str)
@in_memory(Entries)
async def test_order_that_is_not_the_requested_one_is_an_error_and_gets_no_finalizer(story, meta):
    ref = await on_target(story, allowCatalogEntries=True)
    await story.order(ref, serviceType="dns")
    story.world.target.objects["keystonecatalogentries", ref.namespace, ref.name]["metadata"] |= meta
    version = story.world.target.version
    with pytest.raises(ApplicationError, match="not from a Kubernetes API server"):
        await run(story.world.orders.admit, ref)
    assert story.world.target.version == version


@in_memory(Entries)
async def test_order_with_an_impossible_name_causes_no_request(story):
    ref = await on_target(story)
    story.world.target.get = None
    assert (await run(story.world.orders.admit, ref.model_copy(update={"name": "../x"}))).unknown


async def copy_plane(story, namespace, name):
    plane = await story.admin.get(CONTROL_PLANE, story.plane, "cp")
    await story.admin.create(CONTROL_PLANE, {"metadata": {"name": name, "namespace": namespace}, "spec": plane["spec"]})
    await story.admin.patch(CONTROL_PLANE, namespace, name, {"status": plane["status"]}, sub="status")


async def vhost(story, **spec):
    ref = await on_target(story)
    await story.edit_plane(infrastructure={"publishedMessagingEndpoint": "bus.example.org:5672"})
    return await provisioned(story, ref, deletionPolicy="Delete", **spec)


@pytest.mark.parametrize("edit", [{"name": "missing"}, {"name": "second"}, {"namespace": "elsewhere"}], ids=str)
@in_memory(Vhosts)
async def test_no_child_follows_an_edited_plane_reference(story, edit):
    ref = await vhost(story)
    await copy_plane(story, story.plane, "second")
    await copy_plane(story, "elsewhere", "cp")
    version = story.admin.version
    await write(story, ref, {"spec": {"controlPlaneRef": edit}})
    await story.world.reconcile(ref)
    advice = f"Restore spec.controlPlaneRef.name to 'cp' and spec.controlPlaneRef.namespace to {story.plane!r}."
    assert (await frozen_message(story, ref)).endswith(advice)
    assert story.admin.version == version
    await write(story, ref, {"spec": {"controlPlaneRef": {"name": "cp", "namespace": story.plane}}})
    await turns(story, ref, count=1)
    assert ready(await story.world.live(ref))


def second_cluster(story, ref):
    """Registers another tenant's cluster. Returns it, and the reference of an order with the same name there."""
    other = story.world.other_targets["edge-2"] = FakeApiServer("edge-2")
    other.version = 10**6
    targets.register(story, **{"edge-1": story.world.target, "edge-2": other})
    return other, ref.model_copy(update={"cluster": "edge-2"})


@in_memory(Entries)
async def test_order_learns_nothing_from_the_children_of_its_namesake_on_another_cluster(story):
    ref = await provisioned(story, await on_target(story, allowCatalogEntries=True), serviceType="dns")
    other, namesake = second_cluster(story, ref)
    await story.order(namesake, serviceType=MARKER)
    forged = {"metadata": {"finalizers": [REGISTRY[ref.kind].finalizer]}}
    await other.patch(REGISTRY.resources[ref.kind], ref.namespace, ref.name, forged)
    await turns(story, namesake, count=1)
    assert "dns" not in await frozen_message(story, namesake)


@in_memory(Entries)
async def test_order_learns_nothing_of_the_plane_of_its_namesake_on_another_cluster(story):
    ref = await provisioned(story, await on_target(story, allowCatalogEntries=True), serviceType="dns")
    other, namesake = second_cluster(story, ref)
    await story.order(namesake, serviceType="dns")
    forged = {"metadata": {"finalizers": [REGISTRY[ref.kind].finalizer]}, "spec": {"controlPlaneRef": {"name": "x"}}}
    await other.patch(REGISTRY.resources[ref.kind], ref.namespace, ref.name, forged)
    await turns(story, namesake, count=1)
    assert (await story.world.conditions(namesake))["CatalogReady"]["reason"] == "NamespaceNotAssigned"


@in_memory(Entries)
async def test_order_without_a_claim_is_not_frozen_by_a_leftover_claim_elsewhere(story):
    ref = await provisioned(story, await on_target(story, allowCatalogEntries=True), serviceType="dns")
    await copy_plane(story, "elsewhere", "cp")
    order = (await run(story.world.orders.admit, ref)).order.model_copy(update={"plane_key": "elsewhere/cp"})
    labels = REGISTRY[ref.kind].marks(ref, "").labels
    await story.admin.delete_all(LEASE, story.plane, labels)
    meta = {"name": REGISTRY[ref.kind].identity.claim(ref, order, None), "namespace": "elsewhere", "labels": labels}
    await story.admin.create(LEASE, {"metadata": meta, "spec": {"holderIdentity": ref.workflow_id}})
    await write(story, ref, {"spec": {"endpoints": [{"interface": "public", "url": "https://dns"}]}})
    await becomes_ready(story, ref)


@pytest.mark.parametrize("child_has_it", [True, False])
@in_memory(Entries)
async def test_url_of_an_older_crd_is_valid_only_if_the_endpoint_has_it(story, child_has_it):
    ref = await on_target(story, allowCatalogEntries=True)
    await provisioned(story, ref, serviceType="dns", endpoints=[{"interface": "public", "url": "https://dns"}])
    url = "https://dns/$(compute_host)s"
    await write(story, ref, {"spec": {"endpoints": [{"interface": "public", "url": url}]}})
    if child_has_it:
        (endpoint,) = (await story.admin.list(KORC_ENDPOINT, story.plane))["items"]
        name = endpoint["metadata"]["name"]
        await story.admin.patch(KORC_ENDPOINT, story.plane, name, {"spec": {"resource": {"url": url}}})
    await turns(story, ref, count=4)
    if child_has_it:
        assert ready(await story.world.live(ref))
    else:
        assert "spec.endpoints[0].url must be" in await frozen_message(story, ref)


@in_memory(Vhosts)
async def test_generation_of_an_older_crd_keeps_working_and_its_deletion_policy(story):
    generation = 20261226120000
    with mock.patch.object(rules, "_HIGHEST_GENERATION", generation):
        ref = await vhost(story, passwordGeneration=generation)
    name = (await story.world.live(ref))["status"]["vhost"]
    await write(story, ref, {"status": None}, "status")
    await turns(story, ref, count=3)
    assert ready(await story.world.live(ref))
    await write(story, ref, {"spec": {"passwordGeneration": generation + 1}})
    await turns(story, ref, count=1)
    assert "spec.passwordGeneration must be at most 1000000000" in await frozen_message(story, ref)
    await write(story, ref, {"spec": {"passwordGeneration": generation}})
    assert name in story.broker.vhosts
    await delete(story, ref)
    assert name not in story.broker.vhosts


@in_memory(Vhosts)
async def test_generation_of_an_older_crd_stays_valid_when_the_cluster_is_renamed(story):
    generation = 20261226120000
    with mock.patch.object(rules, "_HIGHEST_GENERATION", generation):
        ref = await vhost(story, passwordGeneration=generation)
    targets.register(story, new=story.world.target).renamed("new", ref.cluster)
    await targets.assign(story, "new")
    renamed = ref.model_copy(update={"cluster": "new"})
    assert not (await run(story.world.orders.admit, renamed)).refused
    await becomes_ready(story, renamed)
