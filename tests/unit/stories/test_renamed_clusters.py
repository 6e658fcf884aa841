"""Orders of every kind on a target cluster that is renamed, registered twice, or copied by another cluster."""

from contextlib import suppress
from copy import deepcopy
from unittest import mock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KORC_ENDPOINT, LEASE
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import PAUSED
from activities.api.steps.payloads import LifecycleState, PollInput
from activities.clients.errors import ClusterError
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.stories import revoke_command
from tests.support.stories.databases import Databases
from tests.support.stories.entries import Entries, endpoints
from tests.support.stories.known import in_memory
from tests.support.stories.projects import Projects
from tests.support.stories.story import ready
from tests.support.stories.targets import NAMESPACE, assign, passes, register, set_uid, turns, write
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts
from tests.support.world import run, run_attempt
from worker.cli.output.errors import CommandError

_PAIR = {"userRef": {"name": "user"}, "projectRef": {"name": "project"}}
ORDERS = {
    Tenants: {
        "user": ("KeystoneUser", {}),
        "project": ("KeystoneProject", {}),
        "role": ("KeystoneRoleAssignment", {**_PAIR, "role": "member"}),
        "credential": ("KeystoneApplicationCredential", _PAIR),
    },
    Projects: {"project": ("KeystoneProject", {})},
    Entries: {"entry": ("KeystoneCatalogEntry", {"serviceType": "mine", "endpoints": endpoints("public")})},
    Databases: {"database": ("MariaDBDatabase", {"databaseName": "mine", "deletionPolicy": "Delete"})},
    Vhosts: {"vhost": ("RabbitMQVhost", {"deletionPolicy": "Delete"})},
}


def for_every_kind(test):
    """Runs the test in the story of each kind."""

    @pytest.mark.parametrize("kind", [Tenants, Entries, Databases, Vhosts])
    def run_test(kind):
        in_memory(kind)(test)()

    return run_test


def refs(story, cluster):
    orders = ORDERS[type(story)]
    return [OrderRef(kind=kind, cluster=cluster, namespace=NAMESPACE, name=name) for name, (kind, _) in orders.items()]


async def allow(story, cluster):
    await assign(story, cluster, allowedRoles=["member"], allowCatalogEntries=True)
    if isinstance(story, Tenants):
        await story.edit_plane(services={"keystone": {"publicEndpoint": "https://keystone.example.org/v3"}})
    if isinstance(story, Vhosts):
        await story.edit_plane(infrastructure={"publishedMessagingEndpoint": "mq.example.org:5672"})


async def place(story, cluster):
    for ref in refs(story, cluster):
        await story.order(ref, **ORDERS[type(story)][ref.name][1])


async def settle(story, cluster):
    for _ in range(40):
        await turns(story, *refs(story, cluster), count=1)
        if all([ready(await story.world.live(ref)) for ref in refs(story, cluster)]):
            return await turns(story, *refs(story, cluster), count=2)
    raise AssertionError([(await story.world.live(ref))["status"] for ref in refs(story, cluster)])


async def provisioned(story):
    """Provisions the orders on the cluster `old`, and returns them as `new` would have them."""
    register(story, old=story.world.target)
    await allow(story, "old")
    await place(story, "old")
    await settle(story, "old")
    return refs(story, "new")


async def rename(story, *, assigned=True):
    register(story, new=story.world.target).renamed("new", "old")
    if assigned:
        await allow(story, "new")


async def delete(story, cluster):
    orders = refs(story, cluster)
    for ref in orders:
        await story.world.delete(ref)
    for _ in range(40):
        await turns(story, *orders, count=1)
        if not any([await story.world.find(ref) for ref in orders]):
            return
    raise AssertionError("an order stays")


def made_on(story, cluster):
    """Returns the children and claims with this cluster name in their labels."""
    return {
        place: live
        for place, live in story.admin.objects.items()
        if any(
            key.endswith("-cluster") and value == cluster for key, value in live["metadata"].get("labels", {}).items()
        )
    }


async def poll_of(story, ref):
    """Returns a function that polls once, and is True if the order needs a reconciliation."""
    admitted = await run(story.world.orders.admit, ref)
    wait = PollInput(
        ref=ref.under(admitted.made_on or ref.cluster),
        generation=admitted.order.generation,
        paused=admitted.order.paused,
        verdicts=story.world.verdicts[ref],
        every=1,
    )

    async def poll():
        with suppress(ApplicationError):
            await run_attempt(2, story.world.orders.poll, wait)
            return True
        return False

    return poll


@for_every_kind
async def test_renamed_cluster_keeps_orders_that_were_recreated_without_status_and_finalizer(story):
    orders = await provisioned(story)
    before = made_on(story, "old").keys()
    for ref in orders:
        await write(story, ref, {"metadata": {"finalizers": None}})
        await story.world.delete(ref)
    story.world.target.collect()
    await rename(story)
    await place(story, "new")
    await settle(story, "new")
    assert not made_on(story, "new")
    assert {place for place in before if place[0] == "leases"} <= made_on(story, "old").keys()
    await delete(story, "new")
    assert not made_on(story, "old")


@for_every_kind
async def test_paused_orders_of_a_renamed_cluster_stay_ready_and_write_nothing(story):
    orders = await provisioned(story)
    for ref in orders:
        await story.world.annotate(ref, PAUSED, "true")
    await rename(story)
    before = story.admin.version
    for ref in orders:
        assert (await story.world.reconcile(ref)).made_on == "old"
        assert all(verdict.status for verdict in story.world.verdicts[ref]), story.world.verdicts[ref]
        assert not await (await poll_of(story, ref))()
    for ref in orders:
        await story.world.delete(ref)
        assert (await run(story.world.orders.examine, ref)).made_on == "old"
    assert story.admin.version == before


@for_every_kind
async def test_orders_of_a_renamed_cluster_are_torn_down_although_the_new_name_is_not_assigned(story):
    other_logins = story.logins()
    await provisioned(story)
    await rename(story, assigned=False)
    await delete(story, "new")
    assert not made_on(story, "old")
    assert story.logins() == other_logins


@for_every_kind
async def test_rename_without_previous_names_freezes_the_orders_until_the_key_is_set(story):
    orders = await provisioned(story)
    clusters = register(story, new=story.world.target)
    await allow(story, "new")
    before = story.admin.version
    polls = []
    for ref in orders:
        (message,) = {verdict.message for verdict in (await story.world.reconcile(ref)).refused}
        assert "previousNames" in message
        assert " old" not in message
        polls.append(await poll_of(story, ref))
        assert not await polls[-1]()
    clusters.renamed("new", "old")
    assert all([await poll() for poll in polls])
    assert story.admin.version == before
    await settle(story, "new")
    assert not made_on(story, "new")


@for_every_kind
async def test_older_cluster_with_copied_orders_neither_gets_nor_blocks_nor_deletes_anything(story):
    await provisioned(story)
    victim, intruder = story.world.target, FakeApiServer("copy")
    intruder.version = 10**6
    story.world.other_targets["copy"] = intruder
    register(story, copy=intruder, old=victim)
    await allow(story, "copy")
    for ref in refs(story, "old"):
        intruder.put_back(REGISTRY.resources[ref.kind], deepcopy(await story.world.live(ref)))
    before = made_on(story, "old"), deepcopy(story.resources())
    for ref in refs(story, "copy"):
        assert "previousNames" in (await story.world.reconcile(ref)).refused[0].message
    assert not made_on(story, "copy")
    await settle(story, "old")
    await delete(story, "copy")
    assert (made_on(story, "old"), story.resources()) == before
    assert not made_on(story, "copy")


@in_memory(Vhosts)
async def test_cluster_with_its_own_children_and_a_copied_uid_does_not_delay_a_deletion(story):
    await provisioned(story)
    intruder = story.world.other_targets["copy"] = FakeApiServer("copy")
    intruder.version = 10**6
    register(story, copy=intruder, old=story.world.target)
    await allow(story, "copy")
    await place(story, "copy")
    await settle(story, "copy")
    (ref,) = refs(story, "old")
    set_uid(intruder, ref, (await story.world.live(ref))["metadata"]["uid"])
    await turns(story, *refs(story, "copy"), count=2)
    await delete(story, "old")
    assert made_on(story, "copy")
    assert not made_on(story, "old")


@pytest.mark.parametrize("assigned", [True, False])
@in_memory(Databases)
async def test_retained_schema_passes_only_to_an_assigned_namespace_under_a_name_with_evidence(story, assigned):
    (ref,) = await provisioned(story)
    await write(story, ref, {"spec": {"deletionPolicy": "Retain"}})
    story.mariadb.schemas["mine"].tables = 3
    await delete(story, "old")
    clusters = register(story, new=story.world.target)
    await place(story, "new")
    if assigned:
        await allow(story, "new")
        await passes(story, ref, 3)
        assert "previousNames" in story.world.verdicts[ref][0].message
        assert not story.mariadb.users
    clusters.renamed("new", "old")
    if assigned:
        await settle(story, "new")
    else:
        before = await story.admin.list(LEASE, story.plane)
        await write(story, ref, {"metadata": {"finalizers": [REGISTRY[ref.kind].finalizer]}})
        await delete(story, "new")
        assert (await story.admin.list(LEASE, story.plane))["items"] == before["items"]
    assert story.mariadb.schemas["mine"].tables == 3


@pytest.mark.parametrize("has_evidence", [True, False])
@in_memory(Vhosts)
async def test_retained_vhost_is_reclaimed_only_under_a_name_with_evidence(story, has_evidence):
    (ref,) = await provisioned(story)
    retained = (await story.world.live(ref))["status"]["vhost"]
    await write(story, ref, {"spec": {"deletionPolicy": "Retain"}})
    await delete(story, "old")
    await rename(story)
    await place(story, "new")
    if has_evidence:
        story.broker.up = False
        assert "management API" in (await run(story.world.orders.admit, ref)).trouble
        story.broker.up = True
    else:
        story.world.clusters.keys.clear()
    await settle(story, "new")
    assert ((await story.world.live(ref))["status"]["vhost"] == retained) is has_evidence


@in_memory(Projects)
async def test_run_that_remembers_a_previous_name_checks_the_evidence_again(story):
    (ref,) = await provisioned(story)
    await rename(story)
    await story.world.annotate(ref, PAUSED, "true")
    assert (await run(story.world.orders.admit, ref.under("old"))).found
    register(story, new=story.world.target)
    assert (await run(story.world.orders.admit, ref.under("old"))).refused


@in_memory(Entries)
async def test_value_of_an_older_crd_stays_valid_after_a_rename(story):
    (ref,) = await provisioned(story)
    url = "https://dns/$(compute_host)s"
    await write(story, ref, {"spec": {"endpoints": [{"interface": "public", "url": url}]}})
    (endpoint,) = (await story.admin.list(KORC_ENDPOINT, story.plane))["items"]
    await story.admin.patch(
        KORC_ENDPOINT, story.plane, endpoint["metadata"]["name"], {"spec": {"resource": {"url": url}}}
    )
    await rename(story)
    assert not (await story.world.reconcile(ref)).refused
    await story.world.delete(ref)
    assert not (await run(story.world.orders.examine, ref)).order.invalid


async def registered_twice(story):
    """Adds an older registration `new` that reaches the cluster by another address. Returns the order under both."""
    (ref,) = await provisioned(story)
    register(story, new=story.world.target, old=story.world.target).other_route.add("new")
    return ref, ref.model_copy(update={"cluster": "old"})


@pytest.mark.parametrize("assigned", [True, False])
@in_memory(Projects)
async def test_second_registration_without_evidence_leaves_status_and_finalizer_to_the_holder(story, assigned):
    second, holder = await registered_twice(story)
    if assigned:
        await allow(story, "new")
    assert (await run(story.world.orders.admit, second)).state is LifecycleState.GONE
    await settle(story, "old")
    await story.world.delete(holder)
    examined = await run(story.world.orders.examine, second)
    assert (examined.state, examined.unknown) == (LifecycleState.GONE, True)
    await delete(story, "old")
    assert not made_on(story, "old")


@pytest.mark.parametrize("was_ready", [True, False])
@in_memory(Projects)
async def test_deletion_waits_for_an_unreachable_holder_if_the_order_reports_its_resources(story, was_ready):
    second, holder = await registered_twice(story)
    if not was_ready:
        await write(story, second, {"status": None}, "status")
    await story.world.delete(holder)
    silent = story.world.clusters.targets["old"] = FakeApiServer("old")
    silent._request = mock.AsyncMock(side_effect=ClusterError("", 0, "Timeout", ""))
    assert ("unreachable" in (await run(story.world.orders.examine, second)).trouble) is was_ready


@in_memory(Projects)
async def test_finalizer_stays_while_a_second_registration_without_evidence_has_children(story):
    second, holder = await registered_twice(story)
    await story.world.delete(holder)
    inputs = (await story.world.removal(holder)).model_copy(update={"ref": second})
    with pytest.raises(ApplicationError, match="other name, old"):
        await run(story.world.orders.release, inputs)
    assert await story.world.find(holder)


@in_memory(Entries)
async def test_undo_under_the_new_name_points_to_the_name_that_was_revoked(story):
    await provisioned(story)
    await rename(story)
    await revoke_command.command(story, NAMESPACE, cluster="old")
    with pytest.raises(CommandError, match="--cluster old --undo"):
        await revoke_command.command(story, NAMESPACE, cluster="new", undo=True)
