"""A KeystoneCatalogEntry's step in memory, with the fake K-ORC on the virtual clock."""

import pytest

from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_SERVICE
from activities.api.orders.identity import OrderRef
from tests.support.registry import REGISTRY
from tests.support.runner import Runner
from tests.support.stories.entries import Entries, endpoints
from tests.support.stories.known import in_memory
from tests.support.stories.story import Story, ready
from tests.support.stories.tenants import reported
from tests.support.things import conflict
from worker.cli.cluster import orders
from worker.cli.doctor import orders as ready_orders

story_test = in_memory(Entries)


class OtherTypes(Entries):
    """For orders of other types than the two that the invariants of `Entries` allow."""

    holds = Story.holds


async def served(story):
    await story.is_placed("one")
    await story.turns(12, 1)
    assert ready(await story.find("one")), await reported(story, story.one)


def children(story):
    return sorted(
        name.removeprefix(story.child_name("")) for _, _, name in story.admin.objects if "-catalogentry-" in name
    )


def service_of(story, **catalog):
    ref = OrderRef(kind="KeystoneService", cluster="", namespace=story.tenant, name="one")
    return ref, story.order(ref, catalog={"serviceType": "workflow", **catalog})


@pytest.mark.row("CE02", "CE16")
@story_test
async def test_entry_waits_for_assignment_catalog_consent_and_admin_credential_in_that_order(story):
    async def reads(reason, *, finalized):
        await story.turns(1)
        meta = (await story.find("one"))["metadata"]
        assert ((await reported(story, story.one))[0], "finalizers" in meta, children(story)) == (reason, finalized, [])

    await story.world.credential(False)
    await story.world.assign()
    await story.is_placed("one")
    await reads("NamespaceNotAssigned", finalized=False)
    await story.allow(False)
    await reads("CatalogNotAllowed", finalized=False)
    assert "without allowCatalogEntries (spec.namespaceAssignments)" in (await reported(story, story.one))[1]
    await story.allow(True)
    await reads("WaitingForAdminCredential", finalized=True)
    await story.world.credential(True)
    await served(story)
    before = story.admin.version
    await story.world.reconcile(story.one)
    assert story.admin.version == before


@pytest.mark.row("CE02", "CE05")
@pytest.mark.parametrize("lead", [-6, -3, -1, 0, 2])
@story_test
async def test_exactly_one_of_an_entry_and_a_keystoneservice_gets_a_contested_service(story, lead):
    """`lead` is the number of turns by which the registration comes first."""
    service, placing = service_of(story)
    await placing
    await story.is_placed("one")
    for turn in range(-6, 12):
        await story.others_act()
        for ref, start in ((service, -lead), (story.one, 0)):
            if turn >= start:
                await story.world.reconcile(ref)
    assert sorted([(await reported(story, ref))[0] for ref in (service, story.one)]) == ["AllReady", "ServiceCollision"]
    assert len(story.rows("Service")) == 1


@pytest.mark.row("CE05")
@story_test
async def test_second_order_for_an_alias_gets_the_type_once_the_first_is_deleted(story):
    for name in story.orders:
        await story.is_placed(name)
    await story.turns(12, 1)
    assert [(await reported(story, ref))[0] for ref in story.all_refs()] == ["AllReady", "ServiceCollision"]
    await story.delete("one")
    await story.turns(40)
    assert ready(await story.find("two"))


@pytest.mark.row("CE06", "CE09")
@story_test
async def test_service_is_created_only_after_the_probes_answer_and_the_probes_are_then_deleted(story):
    await story.is_placed("one")
    await story.turns(1)
    story.keystone.add("Service", "theirs", type="workflow")
    await story.keystone_stops()
    await story.korc.turn()
    await story.turns(6)
    assert ((await reported(story, story.one))[0], "service" in children(story)) == ("ProbingForCollision", False)
    await story.keystone_answers()
    await story.turns(8)  # K-ORC's pause is as long as the outage has lasted
    assert (await reported(story, story.one))[0] == "ServiceCollision"
    await story.foreign_services_go()
    await story.turns(4, 3600)
    await served(story)
    assert children(story) == ["endpoint-public-plain", "service"]
    status = (await story.find("one"))["status"]
    assert (
        f"openstack endpoint set --region RegionOne {status['endpoints'][0]['id']}"
        in status["conditions"][0]["message"]
    )


@pytest.mark.row("CE10", "CE11", "CE08")
@story_test
async def test_message_reports_a_failing_service_before_failing_endpoints(story):
    await served(story)
    await story.edit(story.one, endpoints=endpoints("public", host="moved.example.org"))
    await story.turns(2)  # the import by id, and then the write
    story.korc.stalled = {"Endpoint"}
    await story.turns(1)
    reason, message = await reported(story, story.one)
    assert (reason, message.startswith("Endpoint ")) == ("WaitingForCatalog", True)
    for kind, suffix in (("Endpoint", "endpoint-public-plain"), ("Service", "service")):
        await story.korc.of(kind).terminal(story.child_name(suffix), conflict("Keystone's words"))
        await story.world.reconcile(story.one)
        reason, message = await reported(story, story.one)
        assert (reason, f"given up on {kind} " in message, "Keystone's words" in message) == (
            "CatalogFailed",
            True,
            True,
        )


@pytest.mark.row("CE08")
@story_test
async def test_order_waits_until_a_removed_endpoint_is_gone(story):
    await served(story)
    story.korc.stalled = {"Endpoint"}
    await story.edit(story.one, endpoints=[])
    await story.turns(2)
    reason, message = await reported(story, story.one)
    assert (reason, "endpoint-public-plain to be removed" in message) == ("WaitingForCatalog", True)


@pytest.mark.row("CE15")
@pytest.mark.parametrize(
    ("kind", "suffix"),
    [(KORC_SERVICE, "type-workflow-probe"), (KORC_SERVICE, "service"), (KORC_ENDPOINT, "endpoint-public-plain")],
)
@story_test
async def test_a_foreign_object_of_a_childs_name_is_never_written_or_deleted(story, kind, suffix):
    spec = {
        "cloudCredentialsRef": {"secretName": "theirs", "cloudName": "a"},
        "managementPolicy": "unmanaged",
        "import": {"id": "1" * 32},
    }
    await story.admin.create(
        kind, {"metadata": {"name": story.child_name(suffix), "namespace": story.plane}, "spec": spec}
    )
    await story.korc.turn()
    theirs = await story.admin.get(kind, story.plane, story.child_name(suffix))
    await story.is_placed("one")
    await story.turns(12, 1)
    assert (await reported(story, story.one))[0] == "CatalogError"
    await story.delete("one")
    await story.turns(8)
    assert (await story.find("one"), await story.admin.get(kind, story.plane, story.child_name(suffix))) == (
        None,
        theirs,
    )


@pytest.mark.row("CE17", "CE21")
@pytest.mark.parametrize("how", ["frozen", "without its plane"])
@story_test
async def test_a_frozen_order_keeps_its_status_and_can_be_deleted(story, how):
    await served(story)
    fields = {key: value for key, value in (await story.find("one"))["status"].items() if key != "conditions"}
    assert fields.keys() == {"observedGeneration", "serviceID", "serviceName", "endpoints"}
    await (story.allow(False) if how == "frozen" else story.world.delete_plane())
    await story.turns(1)
    assert fields.items() <= (await story.find("one"))["status"].items()
    await story.delete("one")
    await story.turns(12 if how == "frozen" else 2)
    assert await story.find("one") is None
    if how == "frozen":
        await story.nothing_is_left()


@pytest.mark.row("CE14")
@story_test
async def test_deleting_a_service_child_without_an_id_leaves_a_foreign_service_alone(story):
    await story.is_placed("one")
    while "service" not in children(story):
        await story.turns(1, 1)
    await story.keystone_stops()
    await story.turns(1)
    await story.foreign_service_is_made("workflow")
    await story.delete("one")
    await story.keystone_answers()
    await story.turns(16, 20)
    await story.nothing_is_left()
    assert story.keystone.names("Service") == ["one"]


@pytest.mark.row("CE22")
@in_memory(OtherTypes)
async def test_existing_order_keeps_a_reserved_type_that_a_new_order_is_refused(story):
    """CobaltCore admits the plane's types, and has no claims. The setting lets this order come about."""
    story.world.use(Runner(story.world.clusters, shared_types=frozenset({"image"})))
    story.keystone.add("Service", "glance", type="image")
    await story.order(story.one, serviceType="image", endpoints=endpoints("public"))
    await served(story)
    story.world.use(Runner(story.world.clusters))
    before = story.admin.version
    await story.world.reconcile(story.one)
    assert story.admin.version == before
    await story.order(story.ref("two"), serviceType="image")
    await story.turns(1)
    assert (await reported(story, story.ref("two")))[0] == "ServiceCollision"


@pytest.mark.parametrize(("type_", "named"), [("workflow", True), ("workflowv2", True), ("rating", False)])
@in_memory(OtherTypes)
async def test_keystoneservice_sharing_an_entrys_type_is_ready_and_warns_about_the_entry(story, type_, named):
    async def warnings():
        listed = await orders.list_orders(story.world.clusters, [REGISTRY["KeystoneService"].resource], None, "all")
        return [each.text for each in await ready_orders.shared_types(story.admin, listed.orders)]

    await served(story)
    service, placing = service_of(story, serviceType=type_, serviceName="later")
    await placing
    for _ in range(10):
        await story.world.reconcile(service)
        await story.turns(1, 1)
    other = f"service 'one' of type 'workflow' (Service openstack/{story.child_name('service')})"
    assert ready(await story.world.live(service))
    assert (other in await story.registered.message(service, "CatalogReady")) is named
    assert [other in text for text in await warnings()] == [True] * named
    assert [(each.requeue_after, each.until) for each in story.world.verdicts[service]] == [(None, None)] * 2

    await story.delete("one")
    await story.turns(12)
    await story.world.reconcile(service)
    assert "also has" not in await story.registered.message(service, "CatalogReady")
    assert ("otherServiceIDs" in (await story.registered.status(service))["catalog"], await warnings()) == (False, [])


@pytest.mark.row("CE04")
@pytest.mark.parametrize("type_", ["block-storage", "volumev3", "volume", "compute"])
@story_test
async def test_a_reserved_type_and_its_aliases_are_refused_although_the_catalog_lacks_them(story, type_):
    await story.order(story.one, serviceType=type_, endpoints=endpoints("public"))
    await story.turns(12, 1)
    reason, message = await reported(story, story.one)
    assert (reason, "reserves the service type" in message) == ("ServiceCollision", True)
    assert story.rows("Service") == []


@story_test
async def test_the_name_of_the_identity_service_is_refused(story):
    await story.order(story.one, serviceType="dns", serviceName="Keystone", endpoints=endpoints("public"))
    await story.turns(12, 1)
    reason, message = await reported(story, story.one)
    assert (reason, "reserves the service name 'Keystone'" in message) == ("ServiceCollision", True)
    assert story.rows("Service") == []
