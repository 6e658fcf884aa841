"""A status that a tenant has written causes no work for a ControlPlane, and none for other tenants' orders."""

import asyncio
import time
from datetime import UTC, datetime

import pytest

from activities.api.kubernetes import kinds
from activities.api.orders.identity import OrderRef
from activities.api.planes.openbao import PLANE_NAME, PLANE_NAMESPACE, TENANT_STORE
from activities.keystone import korc
from activities.keystone.lookups import findings
from activities.keystone.lookups.findings import describe_rejected_admin
from tests.support import clock
from tests.support.registry import with_planes
from tests.support.watcher.handlers import House
from tests.support.watcher.objects import Recorder, child, order, plane, ready, ref, rejected
from watcher.periodic.probes import DependencyProbes
from watcher.periodic.resyncs import PeriodicResyncs

PERIOD = 3600
SERVED = OrderRef(kind="ControlPlane", cluster="", namespace="openstack", name="cp")
ADMIN_REJECTED = (findings.UNCHECKED, describe_rejected_admin("401", "openstack/cp"))
PLACES = [("unassigned", ""), ("unassigned", "edge-1"), ("team-a", "edge-1")]


@pytest.fixture
def house(monkeypatch):
    monkeypatch.setattr(time, "time", lambda: datetime.now(UTC).timestamp())
    house = House(with_planes(["openstack"]))
    house.index.record_plane(("openstack", "cp"), plane())
    house.index.put(SERVED, ("openstack", "cp"), ready=True)
    return house


def report(house, name, namespace, cluster, reason, message="", kind=kinds.KEYSTONE_PROJECT):
    body = ready(order(name, namespace))
    condition = {"type": kind_condition(house, kind), "status": "False", "reason": reason, "message": message}
    body["status"]["conditions"].append(condition)
    for each in body["status"]["conditions"]:
        each["lastTransitionTime"] = "2026-01-01T00:00:00Z"
    house.handler(kind, cluster).on_event("MODIFIED", body)


def kind_condition(house, kind):
    return house.index.registry[kind.kind].condition_types[0]


async def resynced_within(house, seconds):
    signaller = Recorder()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(PeriodicResyncs(signaller, house.index, PERIOD).run(), seconds)
    return {each.name for each in signaller.resyncs}


@pytest.mark.parametrize(("namespace", "cluster"), PLACES)
@pytest.mark.parametrize("forged", [(korc.AUTHENTICATION_FAILED,), ADMIN_REJECTED])
def test_reported_rejection_does_not_signal_the_control_plane(house, namespace, cluster, forged):
    report(house, "forged", namespace, cluster, *forged)
    assert {each.name for each in house.changed()} == {"forged"}


@pytest.mark.parametrize(
    "body",
    [
        rejected(child(), f"app-1a2b3c4d-credential-{korc.USERS_LOGIN}"),
        rejected(child(namespace="team-a")),
        rejected(child(labels={"c5c3.io/controlplane-name": "cp", "c5c3.io/controlplane-namespace": "openstack"})),
    ],
    ids=["the user's password", "in a tenant's namespace", "the ControlPlane's own"],
)
def test_rejection_that_is_no_news_about_the_admin_does_not_signal_the_control_plane(house, body):
    house.handler(kinds.KORC_PROJECT).on_event("MODIFIED", body)
    assert not house.index.admin_rejected_at


@pytest.mark.parametrize(("namespace", "cluster"), PLACES)
@clock.virtual
async def test_forged_rejection_does_not_stop_the_resyncs_of_other_orders(house, namespace, cluster):
    house.handler(kinds.KEYSTONE_PROJECT).on_event("MODIFIED", ready(order("bystander")))
    report(house, "forged", namespace, cluster, *ADMIN_REJECTED)
    assert "bystander" in await resynced_within(house, PERIOD + 60)


@clock.virtual
async def test_rejection_on_a_target_cluster_stops_the_resyncs_for_a_period_if_a_child_confirms_it(house):
    house.handler(kinds.KEYSTONE_PROJECT).on_event("MODIFIED", ready(order("bystander")))
    house.handler(kinds.KORC_PROJECT).on_event("MODIFIED", rejected(child(of=ref("honest", cluster="edge-1"))))
    report(house, "honest", "team-a", "edge-1", *ADMIN_REJECTED)
    assert "bystander" not in await resynced_within(house, PERIOD)
    assert "bystander" in await resynced_within(house, PERIOD + 60)


@clock.virtual
async def test_unassigned_order_that_claims_to_be_ready_takes_no_turn_in_the_resyncs(house):
    house.handler(kinds.KEYSTONE_PROJECT, "edge-1").on_event("MODIFIED", ready(order("forged", "unassigned")))
    assert not await resynced_within(house, 2 * PERIOD)


@pytest.mark.parametrize(("namespace", "cluster"), PLACES)
async def test_forged_recovery_does_not_signal_the_waiting_orders_of_others(house, namespace, cluster):
    probes = DependencyProbes(house.index, {}, house._enqueue)
    report(house, "bystander", "team-a", "", "OpenBaoError", kind=kinds.MARIADB_DATABASE)
    for reason in ("OpenBaoError", "Recovered"):
        report(house, "forged", namespace, cluster, reason, kind=kinds.MARIADB_DATABASE)
        house.changed()
        await probes.round()
        assert ("bystander" in {each.name for each in house.changed()}) is (reason == "OpenBaoError")


@pytest.mark.parametrize(("namespace", "signalled"), [("team-a", {SERVED}), ("unassigned", set())])
def test_deleted_store_signals_the_control_plane_only_from_a_namespace_that_gets_a_copy(house, namespace, signalled):
    labels = {PLANE_NAMESPACE: "openstack", PLANE_NAME: "cp"}
    copy = {"metadata": {"namespace": namespace, "name": TENANT_STORE, "labels": labels}}
    house.handler(kinds.SECRET_STORE).on_event("DELETED", copy)
    assert house.changed() == signalled
