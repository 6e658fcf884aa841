"""What an order has left returns to its own namespace, and to a later one of that name only by `hand-over`."""

import asyncio
import json
from copy import deepcopy
from datetime import UTC, datetime
from unittest.mock import AsyncMock

import pytest

from activities.api.kubernetes.kinds import LEASE, NAMESPACE, SECRET
from activities.api.orders import origin
from activities.api.orders.requests import LAST_RESYNC, RESYNC_REQUESTED
from activities.clients.errors import ClusterError
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.mariadb import Schema
from tests.support.registry import REGISTRY
from tests.support.stories import targets
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.handover_command import hand_over
from tests.support.stories.sample_orders import ORDERS
from tests.support.stories.snapshots import run_begun
from tests.support.stories.story import ready
from tests.support.stories.targets import turns
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts
from tests.support.vhosts import tags_of
from tests.support.world import run
from worker.cli.audit.inventory import read_inventory
from worker.cli.doctor import leftovers
from worker.cli.output.errors import CommandError
from worker.cli.report.rows import RowBuilder
from worker.cli.restore.restore import renew_records

RECORD = (origin.NAMESPACE_UID, origin.ORDER_UID, origin.RECORDED_AT)
WITH_DATA = pytest.mark.parametrize("kind", [Databases, Vhosts])
ON_BOTH_CLUSTERS = pytest.mark.parametrize("cluster", ["", "edge-1"])


async def replace_namespace(story, ref):
    """Deletes the namespace with its Secrets, and creates another a minute later."""
    home = story.world.home(ref.cluster)
    for secret in (await home.list(SECRET, ref.namespace))["items"]:
        await home.delete(SECRET, ref.namespace, secret["metadata"]["name"], secret["metadata"]["uid"])
    await home.delete(
        NAMESPACE, None, ref.namespace, (await home.get(NAMESPACE, None, ref.namespace))["metadata"]["uid"]
    )
    await asyncio.sleep(60)
    await home.create(NAMESPACE, {"metadata": {"name": ref.namespace}})


async def strip(story, ref):
    await targets.write(story, ref, {"metadata": {"finalizers": None}})
    await story.world.delete(ref)


async def delete(story, ref):
    await story.world.delete(ref)
    await turns(story, ref)
    assert await story.world.find(ref) is None


async def place(story, ref, **spec):
    """Returns True if the order becomes Ready."""
    await story.order(ref, **spec)
    await turns(story, ref, count=20)
    return ready(await story.world.live(ref))


async def is_rejected(story, ref, **spec):
    await place(story, ref, **spec)
    conditions = (await story.world.conditions(ref)).values()
    secret = await story.world.home(ref.cluster).get(SECRET, ref.namespace, f"{ref.name}-credentials")
    tenant = f"{ref.namespace}@{ref.cluster}".removesuffix("@")
    command = f"`c5c3-orders hand-over {tenant} --plane openstack/cp`"
    return secret is None and any(command in each["message"] and "Collision" in each["reason"] for each in conditions)


async def leases_of(story, ref):
    return [one for one in await story.world.leases() if f":{ref.key}" in one["spec"].get("holderIdentity", "")]


async def as_previous_release(story, ref):
    """Removes the records, which release 0.9.0 did not write, and restarts the worker."""
    for lease in await leases_of(story, ref):
        meta = lease["metadata"]
        await story.admin.patch(LEASE, story.plane, meta["name"], {"metadata": {"annotations": dict.fromkeys(RECORD)}})
        if meta["name"].startswith("c5c3-vhost-"):
            await story.admin.delete(LEASE, story.plane, meta["name"], meta["uid"])
    story.world.use(story.world.steps)


async def with_data(story, cluster="", **spec):
    """Returns a Ready order with the default deletion policy, and its spec."""
    ref = story.ref("mine")
    if cluster:
        ref = await targets.on_target(story)
        await story.edit_plane(infrastructure={"publishedMessagingEndpoint": "mq.example.org:5672"})
    spec |= {"databaseName": SCHEMA} if isinstance(story, Databases) else {}
    assert await place(story, ref, **spec)
    if isinstance(story, Databases):
        story.mariadb.schemas[SCHEMA].tables = 1
    return ref, spec


async def retained(story, cluster=""):
    ref, spec = await with_data(story, cluster)
    await delete(story, ref)
    return ref, spec


def data(story):
    return deepcopy(story.mariadb.schemas if isinstance(story, Databases) else story.broker.vhosts)


def children(story):
    """The objects beside the ControlPlane, without their Leases."""
    objects = story.admin.objects.items()
    return {place: live for place, live in objects if place[1] == story.plane and place[0] != "leases"}


@WITH_DATA
@ON_BOTH_CLUSTERS
def test_retained_data_returns_to_its_namespace_and_to_a_later_one_only_by_the_command(kind, cluster):
    async def test(story):
        ref, spec = await retained(story, cluster)
        assert await place(story, ref, **spec)
        await delete(story, ref)
        before = data(story)

        await replace_namespace(story, ref)
        for policy in ("Delete", "Retain"):
            assert await is_rejected(story, ref, **spec, deletionPolicy=policy)
            await delete(story, ref)
        await hand_over(story, ref.namespace, cluster, dry_run=True)
        assert await is_rejected(story, ref, **spec, deletionPolicy="Delete")
        assert data(story) == before

        await hand_over(story, ref.namespace, cluster)
        assert RESYNC_REQUESTED in (await story.world.live(ref))["metadata"]["annotations"]
        assert await place(story, ref)
        assert data(story).keys() == before.keys()
        await delete(story, ref)
        assert (data(story), await leases_of(story, ref)) == ({}, [])

    run_begun(kind, test)


@pytest.mark.parametrize("kind", ORDERS)
@pytest.mark.parametrize("is_recorded", [True, False])
def test_later_namespace_neither_uses_nor_removes_orphaned_children(kind, is_recorded):
    story_class, first_order = ORDERS[kind]

    async def test(story):
        ref = await first_order(story)
        await turns(story, ref, count=20)
        spec = (await story.world.live(ref))["spec"]
        await strip(story, ref)
        if not is_recorded:
            await as_previous_release(story, ref)
        await replace_namespace(story, ref)
        await turns(story)
        before = children(story), deepcopy(story.resources())

        # A tenant can have this field written without any step.
        await story.order(ref, **spec)
        await targets.write(story, ref, {"status": {LAST_RESYNC: "now"}}, "status")
        assert await is_rejected(story, ref)
        await delete(story, ref)
        await targets.forged_deletion(story, ref, {}, **spec)
        assert await story.world.find(ref) is None
        assert (children(story), story.resources()) == before

        await hand_over(story, ref.namespace)
        await place(story, ref, **spec)
        assert "hand-over" not in str(await story.world.conditions(ref))

    run_begun(story_class, test)


def test_order_that_vanishes_right_after_its_rejection_removes_nothing():
    async def test(story):
        ref, spec = await with_data(story, deletionPolicy="Delete")
        await strip(story, ref)
        await replace_namespace(story, ref)
        await story.order(ref, **spec)
        admission = await run(story.world.orders.admit, ref)
        assert admission.begun
        assert admission.order.owns_nothing

    run_begun(Databases, test)


def test_new_orders_that_refer_to_a_rejected_user_get_no_role_and_no_credential():
    async def test(story):
        orders = story.refs("one")
        specs = [(await story.world.live(ref))["spec"] for ref in orders]
        for ref in orders:
            await strip(story, ref)
        await replace_namespace(story, orders[0])
        before = deepcopy(story.resources())
        later = [
            ref.model_copy(update={"name": "new"}) if "userRef" in spec else ref
            for ref, spec in zip(orders, specs, strict=True)
        ]
        for ref, spec in zip(later, specs, strict=True):
            await story.order(ref, **spec)
        await turns(story, *later)
        assert [ref.name for ref in later if ready(await story.world.live(ref))] == []
        assert story.resources() == before

    run_begun(Tenants, test)


def test_later_order_for_another_schema_is_served_and_gains_no_access_to_the_retained_one():
    async def test(story):
        ref, spec = await retained(story)
        await replace_namespace(story, ref)
        assert await place(story, ref, databaseName="other")
        await strip(story, ref)
        assert not await place(story, ref, **spec)
        assert "hand-over" in str(await story.world.conditions(ref))

    run_begun(Databases, test)


async def reported_as_retained(story):
    builder = RowBuilder(await read_inventory(story.world.clusters, REGISTRY), REGISTRY, datetime.now(UTC))
    return [row.type for row in builder.claimed(await story.world.leases()) if row.state == "retained"]


@WITH_DATA
def test_retained_data_is_reported_as_the_teams(kind):
    async def test(story):
        await retained(story)
        assert await reported_as_retained(story) == ["schema" if kind is Databases else "vhost"]

    run_begun(kind, test)


@WITH_DATA
@ON_BOTH_CLUSTERS
@pytest.mark.parametrize("has_teardown", [True, False])
def test_foreign_data_that_an_order_has_asked_for_is_not_recorded_as_retained(kind, cluster, has_teardown):
    async def test(story):
        ref, spec = await with_data(story, cluster, deletionPolicy="Delete")
        (name,) = data(story)
        await delete(story, ref)
        if kind is Databases:
            story.mariadb.schemas[name] = Schema(SOMEBODY, tables=9)
        else:
            story.broker.vhosts[name] = []
        assert not await place(story, ref, **spec | {"deletionPolicy": "Retain"})
        await (delete if has_teardown else strip)(story, ref)
        assert await reported_as_retained(story) == []
        assert not (has_teardown and await leases_of(story, ref))

    run_begun(kind, test)


def test_later_order_is_served_if_the_retained_vhost_was_deleted():
    async def test(story):
        ref, _ = await retained(story)
        story.broker.vhosts.clear()
        await replace_namespace(story, ref)
        assert await place(story, ref, deletionPolicy="Delete")
        await delete(story, ref)
        assert await leases_of(story, ref) == []

    run_begun(Vhosts, test)


def test_later_order_does_not_drop_a_vhost_whose_revoked_user_was_imported_again():
    async def test(story):
        ref, _ = await with_data(story)
        users, permissions = deepcopy(story.broker.users), deepcopy(story.broker.permissions)
        await delete(story, ref)
        await replace_namespace(story, ref)
        story.broker.users.update(users)
        story.broker.permissions.update(permissions)
        assert await is_rejected(story, ref, deletionPolicy="Delete")
        await delete(story, ref)
        assert story.vhost("mine") in story.broker.vhosts
        assert await is_rejected(story, ref)

    run_begun(Vhosts, test)


@WITH_DATA
@pytest.mark.parametrize("is_later", [False, True])
def test_of_the_previous_releases_data_only_a_schema_returns_by_itself_and_only_to_an_older_namespace(kind, is_later):
    async def test(story):
        ref, spec = await retained(story)
        await as_previous_release(story, ref)
        if is_later:
            await replace_namespace(story, ref)
        assert await is_rejected(story, ref, **spec) == (is_later or kind is Vhosts)
        await hand_over(story, ref.namespace)
        assert await place(story, ref)

    run_begun(kind, test)


@WITH_DATA
def test_upgrade_records_a_live_order_although_its_namespace_is_newer_than_its_children(kind):
    async def test(story):
        ref, spec = await with_data(story)
        await as_previous_release(story, ref)
        await replace_namespace(story, ref)
        assert await place(story, ref)
        await strip(story, ref)
        assert await place(story, ref, **spec)

    run_begun(kind, test)


@WITH_DATA
def test_recorded_order_is_not_affected_by_another_namespace_uid(kind):
    async def test(story):
        ref, _ = await with_data(story, "edge-1", deletionPolicy="Delete")
        await replace_namespace(story, ref)
        story.world.use(story.world.steps)
        assert await place(story, ref)
        await delete(story, ref)
        assert data(story) == {}

    run_begun(kind, test)


@WITH_DATA
@pytest.mark.parametrize("answer", ["forbidden", "x" * 1000, {"not": "text"}], ids=["forbidden", "long", "mapping"])
def test_nothing_is_handed_over_if_the_namespace_cannot_be_read(kind, answer):
    async def test(story):
        ref, spec = await retained(story, "edge-1")
        await story.order(ref, **spec)
        targets.register(story, **{"edge-1": story.world.target})
        client = await story.world.clusters.get("edge-1")
        get = client.get

        async def unreadable(resource, namespace, name):
            if resource != NAMESPACE:
                return await get(resource, namespace, name)
            if answer == "forbidden":
                raise ClusterError("reading the namespace", 403, "Forbidden", "")
            return {"metadata": {"name": name, "uid": answer}}

        client.get = unreadable
        assert not await place(story, ref, **spec)
        assert "cannot read the namespace" in str(await story.world.conditions(ref))
        with pytest.raises(CommandError, match="nothing was handed over"):
            await hand_over(story, ref.namespace, ref.cluster)

    run_begun(kind, test)


@WITH_DATA
def test_forged_status_gives_a_later_namespace_nothing(kind):
    async def test(story):
        ref, spec = await with_data(story, "edge-1")
        status = (await story.world.live(ref))["status"]
        await delete(story, ref)
        before = data(story)
        await replace_namespace(story, ref)
        await story.order(ref, **spec, deletionPolicy="Delete")
        await targets.write(story, ref, {"status": status}, "status")
        assert await is_rejected(story, ref)
        await delete(story, ref)
        assert data(story) == before

    run_begun(kind, test)


@WITH_DATA
def test_command_for_a_whole_cluster_covers_its_previous_names_and_no_other_cluster(kind, capsys):
    async def test(story):
        ref, spec = await retained(story, "edge-1")
        other = story.world.other_targets["other"] = FakeApiServer("other")
        other.version = 5000  # or its namespace would get the same uid as that of the first cluster
        await other.create(NAMESPACE, {"metadata": {"name": ref.namespace}})
        targets.register(story, **{"edge-2": story.world.target, "other": other}).renamed("edge-2", "edge-1")
        await targets.assign(story, "edge-2")
        ref = ref.model_copy(update={"cluster": "edge-2"})
        await replace_namespace(story, ref)

        for cluster in ("other", "", "edge-2"):
            await hand_over(story, "", cluster)
            assert json.loads(capsys.readouterr().out)["orders"] == ([ref.workflow_id] if cluster == "edge-2" else [])
        before = data(story).keys()
        assert await place(story, ref, **spec)
        assert data(story).keys() == before

    run_begun(kind, test)


async def restore_leases(story, ref):
    """Deletes the order's Leases, and creates them again as Velero does."""
    await asyncio.sleep(60)
    for lease in await leases_of(story, ref):
        await story.admin.delete(LEASE, story.plane, lease["metadata"]["name"], lease["metadata"]["uid"])
        await story.admin.create(LEASE, lease)


@WITH_DATA
def test_after_restore_renews_the_record_of_retained_data(kind):
    async def test(story):
        ref, spec = await retained(story)
        await restore_leases(story, ref)
        await replace_namespace(story, ref)
        assert await renew_records(story.admin, dry_run=True) == [ref.namespace]
        assert await renew_records(story.admin) == [ref.namespace]
        assert await renew_records(story.admin) == []
        assert await place(story, ref, **spec)

    run_begun(kind, test)


@pytest.mark.parametrize("is_recorded", [True, False])
def test_after_restore_renews_the_record_of_an_order_that_is_restored_with_only_its_namespace(is_recorded):
    async def test(story):
        ref, _ = await with_data(story)
        if not is_recorded:
            await as_previous_release(story, ref)
        await story.backup_is_made()
        await strip(story, ref)
        await replace_namespace(story, ref)
        await story.restore_missing()
        await story.after_restore()
        assert await place(story, ref)

    run_begun(Databases, test)


@WITH_DATA
@pytest.mark.parametrize("sign", ["an order was rejected", "it has its own record", "nothing is from a backup"])
def test_after_restore_gives_a_later_namespace_nothing(kind, sign):
    async def test(story):
        ref, spec = await retained(story)
        await replace_namespace(story, ref)
        if sign == "an order was rejected":
            assert await is_rejected(story, ref, **spec)
        if sign == "it has its own record":
            assert await place(story, story.ref("other"))
        if sign != "nothing is from a backup":
            await restore_leases(story, ref)
            await replace_namespace(story, ref)
        await renew_records(story.admin)
        assert await is_rejected(story, ref, **spec)

    run_begun(kind, test)


def test_interrupted_after_restore_is_finished_by_the_next_run():
    async def test(story):
        ref, _ = await retained(story)
        assert await place(story, story.ref("other"))
        await restore_leases(story, ref)
        await replace_namespace(story, ref)
        patch = story.admin.patch

        async def fails_later(*arguments):
            story.admin.patch = AsyncMock(side_effect=ClusterError("patching", 503, "Unavailable", ""))
            return await patch(*arguments)

        story.admin.patch = fails_later
        with pytest.raises(ClusterError):
            await renew_records(story.admin)
        del story.admin.patch
        assert await renew_records(story.admin) == [ref.namespace]
        assert await renew_records(story.admin) == []

    run_begun(Databases, test)


def test_vhost_that_an_administrator_tags_for_the_order_needs_no_other_command():
    async def test(story):
        story.broker.vhosts[story.vhost()] = []
        assert not await place(story, story.one)
        story.broker.vhosts[story.vhost()] = tags_of(story.one)
        assert await place(story, story.one)

    run_begun(Vhosts, test)


def test_forged_status_gives_nothing_of_a_vhost_that_the_previous_release_has_retained():
    async def test(story):
        ref, _ = await with_data(story, "edge-1")
        status = (await story.world.live(ref))["status"]
        await delete(story, ref)
        await as_previous_release(story, ref)
        await replace_namespace(story, ref)
        await story.order(ref)
        await targets.write(story, ref, {"status": status}, "status")
        assert await is_rejected(story, ref)

    run_begun(Vhosts, test)


@ON_BOTH_CLUSTERS
def test_rejected_order_does_not_hide_the_orphans_of_the_earlier_namespace_from_doctor(cluster):
    async def test(story):
        ref, spec = await with_data(story, cluster)
        await strip(story, ref)
        await replace_namespace(story, ref)
        assert await is_rejected(story, ref, **spec)
        (finding,) = (await leftovers.search(story.world.clusters, REGISTRY, [ref])).findings
        assert finding.text.startswith(f"{ref.workflow_id} of an earlier namespace")

        await hand_over(story, ref.namespace, cluster=cluster)
        assert (await leftovers.search(story.world.clusters, REGISTRY, [ref])).findings == []

    run_begun(Databases, test)
