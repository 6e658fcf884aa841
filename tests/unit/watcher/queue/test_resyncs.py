"""The periodic resync and the signal for an overdue date, with the real event handlers on a virtual clock."""

import asyncio
import time
from collections import Counter
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.kubernetes import kinds
from activities.api.text.times import rfc3339
from activities.keystone.logins import rejected_passwords
from activities.keystone.lookups import findings
from activities.keystone.lookups.findings import describe_rejected_admin
from tests.support import clock
from tests.support.registry import with_planes
from tests.support.watcher.handlers import House
from tests.support.watcher.objects import Recorder, child, order, plane, ready, ref, rejected, secret, with_condition
from watcher.periodic.overdue import signal_overdue
from watcher.periodic.resyncs import PeriodicResyncs
from watcher.queue.signals import SignalNotAccepted

PERIOD = 3600
REJECTED = describe_rejected_admin("401", "openstack/cp")


@pytest.fixture(autouse=True)
def virtual_wall_clock(monkeypatch):
    monkeypatch.setattr(time, "time", lambda: datetime.now(UTC).timestamp())


class Site(House):
    def __init__(self, registry=None):
        super().__init__(*([registry] if registry else []))
        self.signaller = Recorder()
        self.handler(kinds.CONTROL_PLANE).on_list_page([plane()])
        self.index.record_plane(("openstack", "cp"), plane())

    def put(self, body, kind=kinds.KEYSTONE_PROJECT):
        self.handler(kind).on_event("MODIFIED", body)

    def report(self, name, reason, message, kind=kinds.KEYSTONE_PROJECT):
        """The order is Ready, and its other condition has this reason and message."""
        body = ready(order(name))
        body["status"]["conditions"].append({"type": "Own", "status": "True", "reason": reason, "message": message})
        self.put(body, kind)

    async def within(self, seconds):
        """Returns how often each order is resynced in the next seconds."""
        self.signaller.resyncs.clear()
        await asyncio.sleep(seconds)
        return Counter(resynced.name for resynced in self.signaller.resyncs)

    @asynccontextmanager
    async def resyncing(self, period=PERIOD):
        running = asyncio.ensure_future(PeriodicResyncs(self.signaller, self.index, period).run())
        yield
        assert not (running.done() and running.result())
        running.cancel()


@clock.virtual
async def test_each_ready_order_is_resynced_once_per_period_and_the_resyncs_are_spread():
    site = Site()
    names = [f"db-{number}" for number in range(200)]
    for name in names:
        site.put(ready(order(name)), kinds.MARIADB_DATABASE)
    async with site.resyncing():
        quarters = [await site.within(seconds) for seconds in (PERIOD / 4 + 1, *[PERIOD / 4] * 3)]
    assert sum(quarters, Counter()) == Counter(names)
    assert all(25 < quarter.total() < 75 for quarter in quarters)


@clock.virtual
async def test_period_of_zero_sends_nothing():
    site = Site()
    site.put(ready(order()))
    async with site.resyncing(0):
        assert not await site.within(3 * PERIOD)


@clock.virtual
async def test_unready_orders_rotations_and_orders_with_a_rejected_password_are_skipped():
    site = Site()
    for kind in (kinds.KEYSTONE_PROJECT, kinds.RABBITMQ_VHOST, kinds.CREDENTIAL_ROTATION):
        site.put(ready(order(kind.kind.lower())), kind)
    site.put(with_condition(order("paused"), "Ready", "False", reason="Paused"))
    site.report("locked", "CredentialMinted", rejected_passwords._CAUSES, kinds.KEYSTONE_APPLICATION_CREDENTIAL)
    async with site.resyncing():
        assert set(await site.within(2 * PERIOD)) == {"keystoneproject", "rabbitmqvhost"}


@pytest.mark.parametrize(("cluster", "version"), [("", "5"), ("edge-1", "9000000")])
@clock.virtual
async def test_next_order_of_a_control_plane_waits_for_the_result_of_an_inspection(cluster, version):
    site = Site()
    for number in range(50):
        body = ready(order(f"p-{number}", resourceVersion=version))
        site.handler(kinds.KEYSTONE_PROJECT, cluster).on_event("MODIFIED", body)
    async with site.resyncing(10):
        (first,) = await site.within(10)
        probe = child("domain-resync-probe", of=ref(first, cluster=cluster), resourceVersion="1000")
        site.handler(kinds.KORC_PROJECT).on_event("ADDED", probe)
        assert not await site.within(3)
        site.handler(kinds.KORC_PROJECT).on_event("DELETED", probe)
        assert len(await site.within(2)) == 1


@clock.virtual
async def test_rejected_admin_stops_the_resyncs_of_its_control_plane_until_its_secret_changes():
    site = Site()
    site.put(ready(order("database")), kinds.MARIADB_DATABASE)
    site.put(plane("other"), kinds.CONTROL_PLANE)
    site.put(ready(order("elsewhere", plane="other")))
    site.report("first", findings.UNCHECKED, REJECTED)
    async with site.resyncing():
        assert set(await site.within(3 * PERIOD)) == {"elsewhere"}
        site.handler(kinds.SECRET).on_event("MODIFIED", secret("k-orc-clouds-yaml", namespace="openstack"))
        assert (await site.within(3 * PERIOD))["first"] == 1
        site.put(ready(order("first")))
        assert set(await site.within(PERIOD + 60)) == {"database", "elsewhere", "first"}


@clock.virtual
async def test_another_failed_inspection_does_not_stop_the_resyncs():
    site = Site()
    site.put(ready(order("second")))
    site.report("first", findings.UNCHECKED, f"The last resync could not finish checking Keystone ({REJECTED}).")
    async with site.resyncing():
        assert set(await site.within(PERIOD + 60)) == {"first", "second"}


@clock.virtual
async def test_control_plane_that_reports_a_rejected_admin_stops_the_resyncs_of_databases_too():
    site = Site()
    site.put(ready(order("database")), kinds.MARIADB_DATABASE)
    failing = plane()
    failing["status"] = {
        "conditions": [{"type": "AdminCredentialReady", "status": "False", "reason": "AuthenticationFailed"}]
    }
    site.put(failing, kinds.CONTROL_PLANE)
    async with site.resyncing():
        assert not await site.within(2 * PERIOD)
        site.put(plane(), kinds.CONTROL_PLANE)
        assert set(await site.within(PERIOD + 60)) == {"database"}


@clock.virtual
async def test_served_control_plane_is_probed_after_a_rejection_and_resumes_the_resyncs_if_it_stays_ready():
    site = Site(with_planes(("openstack",)))
    served = ref("cp", "openstack").model_copy(update={"kind": "ControlPlane"})
    site.index.put(served, ("openstack", "cp"), ready=True)
    site.report("first", findings.UNCHECKED, REJECTED)
    site.put(rejected(child()), kinds.KORC_PROJECT)
    assert served in site.signalled
    async with site.resyncing():
        assert not await site.within(390)
        assert await site.within(30) == {"first": 1}


@clock.virtual
async def test_resync_that_is_due_during_an_outage_of_temporal_is_sent_afterward(caplog):
    site = Site()
    site.put(ready(order()))
    site.signaller.refusing = SignalNotAccepted("down", affects_all=True)
    async with site.resyncing():
        assert not await site.within(PERIOD + 10)
        site.signaller.refusing = None
        assert (await site.within(11)).total() == 1
    assert caplog.text.count("resyncs of ControlPlane openstack/cp are delayed: down") == 1


@pytest.mark.parametrize(
    ("kind", "status"),
    [
        (kinds.KEYSTONE_APPLICATION_CREDENTIAL, lambda date: {"nextRotation": date}),
        (kinds.KEYSTONE_APPLICATION_CREDENTIAL, lambda date: {"previousCredentialDeleteAt": date}),
        (kinds.KEYSTONE_APPLICATION_CREDENTIAL, lambda date: {"credentialExpiresAt": date, "secretName": "s"}),
        (kinds.KEYSTONE_USER, lambda date: {"nextPasswordRotation": date}),
        (kinds.RABBITMQ_VHOST, lambda date: {"nextRotation": date}),
        (kinds.RABBITMQ_VHOST, lambda date: {"previousPasswordDeleteAt": date}),
        (
            kinds.KEYSTONE_SERVICE,
            lambda date: {"account": {"applicationCredential": {"previousCredentialDeleteAt": date}}},
        ),
    ],
)
@clock.virtual
async def test_overdue_date_causes_one_signal_and_a_date_that_is_kept_causes_none(kind, status):
    site = Site()

    def put(name, seconds):
        body = ready(order(name))
        body["spec"]["rotation"] = {"gracePeriod": "0s"}
        body["status"] |= status(rfc3339(datetime.now(UTC) + timedelta(seconds=seconds)))
        site.put(body, kind)

    signaled = []
    scanning = asyncio.ensure_future(signal_overdue(site.index.statistics, signaled.extend))
    put("lost", 100)
    put("healthy", 100)
    await asyncio.sleep(110)
    put("healthy", 100_000)
    await asyncio.sleep(PERIOD)
    assert [each.name for each in signaled] == ["lost"]
    put("lost", 100)
    await asyncio.sleep(130)
    assert [each.name for each in signaled] == ["lost", "lost"]
    scanning.cancel()
