"""The faults of a ControlPlane that no order reports: the watcher's metrics, the doctor and the log show them."""

import logging
from datetime import UTC, datetime
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock, patch

import pytest

from activities.api.kubernetes.kinds import CLUSTER_SECRET_STORE, CONTROL_PLANE, KORC_ROLE, SECRET_STORE
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import TENANT_STORE
from activities.kinds.controlplane.eligibility import REFERENCE_FINALIZER
from activities.kinds.registry import served_kinds
from tests.support.fakes.keystone import ADMIN_CREDENTIAL
from tests.support.stories.planes import URL, plane_test
from tests.support.watcher.handlers import DELETING, House
from tests.support.watcher.objects import plane
from watcher.engine import Engine
from watcher.events.handler import EventHandler
from watcher.events.sources import sources_of
from worker.cli.doctor import planes, stores
from worker.runtime.installation import Installation

PAUSED = {"metadata": {"annotations": {"c5c3.io/paused": "true"}}}
HOSTED_BY_COBALTCORE = {"metadata": {"finalizers": [REFERENCE_FINALIZER]}}


class Watcher:
    """The index of a watcher that serves these namespaces. Each call of `gauges` lists the objects again."""

    def __init__(self, story, *served):
        self._admin = story.admin
        self._engine = Engine(story.admin, Mock(), "c5c3-clusters", served_kinds(served or None, rotations=True))
        index = self._engine.index
        self._handlers = [
            (source.kind, EventHandler(source, "", index, Mock(), Mock()))
            for source in sources_of(index.registry)
            if source.kind in (CONTROL_PLANE, KORC_ROLE, SECRET_STORE)
        ]

    async def gauges(self):
        for kind, handler in self._handlers:
            handler.on_list_page((await self._admin.list(kind))["items"])
        # The virtual clock replaces `datetime` in the tests, but not in the watcher.
        with patch("watcher.index.planes.datetime", datetime):
            return self._engine.snapshot()


async def doctor(story, served="openstack"):
    checks = await planes.check_served_planes(story.admin, Installation(served_planes=served), datetime.now(UTC))
    return [f"{check.state.value}: {check.text} -> {check.remedy}" for check in checks]


async def edit(story, change):
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", change)


async def set_conditions(story, **reasons):
    """Replaces the ControlPlane's conditions. Only the reason `NotAllReady` is False."""
    conditions = [
        {"type": type_, "status": str(reason != "NotAllReady"), "reason": reason, "message": "the cause"}
        for type_, reason in reasons.items()
    ]
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"status": {"conditions": conditions}}, sub="status")


def warnings(caplog):
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]


# -- K-ORC ------------------------------------------------------------------------------------------------------------


async def stop_korc(story, seconds):
    """Makes K-ORC ignore the next probe, and waits until that probe is this old."""
    await story.begins()
    story.korc.stalled = {"Role"}
    await story.turns(2, 0)
    await story.turns(1, seconds)


@plane_test
async def test_silent_korc_is_reported_after_five_minutes_and_the_plane_stays_ready(story):
    watcher = Watcher(story, story.plane)
    await stop_korc(story, 280)
    assert 280 <= (await watcher.gauges()).unanswered_probe < 300
    assert await doctor(story) == []

    await story.turns(6, 10)
    assert (await watcher.gauges()).unanswered_probe > 300
    (failure,) = await doctor(story)
    assert failure.startswith("fail: openstack/cp: K-ORC has not answered the probe cp-admin-login-probe for 5 minutes")
    assert "Role controller" in failure
    assert await story.reason() == "AdminCredentialReady"

    story.korc.stalled = set()
    await story.korc.turn()
    assert ((await watcher.gauges()).unanswered_probe, await doctor(story)) == (0, [])


@pytest.mark.parametrize("change", [PAUSED, HOSTED_BY_COBALTCORE])
@plane_test
async def test_leftover_probe_of_a_paused_or_foreign_plane_is_not_reported(story, change):
    watcher = Watcher(story, story.plane)
    await stop_korc(story, 600)
    assert (await watcher.gauges()).unanswered_probe > 300
    await edit(story, change)
    assert ((await watcher.gauges()).unanswered_probe, await doctor(story)) == (0, [])


@pytest.mark.parametrize("finalizers", [[], ["example.org/keep"]])
@plane_test
async def test_deleted_plane_is_not_reported(story, finalizers):
    served, unserved = Watcher(story, story.plane), Watcher(story)
    await stop_korc(story, 600)
    await edit(story, {"metadata": {"finalizers": finalizers}})
    assert (await served.gauges()).unanswered_probe > 300
    assert (await unserved.gauges()).unserved_planes == 1
    uid = (await story.world.live(story.cp))["metadata"]["uid"]
    await story.admin.delete(CONTROL_PLANE, story.plane, "cp", uid)
    assert ((await served.gauges()).unanswered_probe, (await unserved.gauges()).unserved_planes) == (0, 0)
    assert await doctor(story) == await doctor(story, served="") == []


@plane_test
async def test_keystone_outage_is_not_reported_as_silence_of_korc(story):
    await story.begins()
    await story.keystone_stops()
    await story.turns(4)
    assert (await story.admin.list(KORC_ROLE))["items"]
    assert (await Watcher(story, story.plane).gauges()).unanswered_probe == 0


@pytest.mark.parametrize("difference", ["namespace", "annotations", "deletionTimestamp"])
@plane_test
async def test_role_that_only_resembles_the_probe_is_not_reported(story, difference):
    await stop_korc(story, 600)
    (probe,) = (await story.admin.list(KORC_ROLE))["items"]
    changed = {"namespace": story.tenant, "annotations": {}, "deletionTimestamp": DELETING}
    watcher = Watcher(story, story.plane)
    story.admin.objects[KORC_ROLE.plural, story.plane, probe["metadata"]["name"]] = {
        **probe,
        "metadata": {**probe["metadata"], difference: changed[difference]},
    }
    assert (await watcher.gauges()).unanswered_probe == 0


# -- planes.serve -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("served", [("mycloud", "dbs"), ()])
@plane_test
async def test_plane_that_is_dropped_from_the_served_namespaces_is_reported_and_logged_once(story, caplog, served):
    await story.begins()
    assert ((await Watcher(story, story.plane).gauges()).unserved_planes, await doctor(story)) == (0, [])

    watcher = Watcher(story, *served)
    assert [(await watcher.gauges()).unserved_planes for _ in range(2)] == [1, 1]
    (warning,) = warnings(caplog)
    (failure,) = await doctor(story, ",".join(served))
    for text in (warning, failure):
        assert "openstack/cp is no longer managed" in text
        assert "does not protect its namespace from deletion" in text
    assert failure.endswith(", ".join(sorted([*served, story.plane])))


@plane_test
async def test_unserved_plane_is_not_reported_once_cobaltcore_has_taken_it_over(story):
    await story.begins()
    watcher = Watcher(story)
    assert (await watcher.gauges()).unserved_planes == 1
    await edit(story, HOSTED_BY_COBALTCORE)
    assert ((await watcher.gauges()).unserved_planes, await doctor(story, served="")) == (0, [])


@pytest.mark.parametrize(
    "reasons", [{"Ready": "NotReported"}, {"AdminCredentialReady": "SetByHand"}, {"Ready": "SetByHand"}]
)
@plane_test
async def test_plane_that_the_operator_has_never_reconciled_does_not_count_as_dropped(story, reasons):
    await story.apply_plane()
    await set_conditions(story, **reasons)
    assert ((await Watcher(story).gauges()).unserved_planes, await doctor(story, served="")) == (0, [])


@plane_test
async def test_doctor_reports_no_unserved_plane_if_the_lease_does_not_list_the_namespaces(story):
    await story.begins()
    assert await doctor(story, served=None) == []


@pytest.mark.parametrize("served", ["my-cloud,dbs", "", None])
def test_lease_distinguishes_no_served_namespace_from_an_unknown_list(served):
    before = Installation(served_planes="other").named_in({"metadata": {}})
    assert Installation.from_lease(Installation(served_planes=served).named_in(before)).served_planes == served


def test_served_namespaces_on_the_lease_are_ignored_after_a_rollback():
    lease = Installation(served_planes="my-cloud").named_in({"metadata": {}})
    lease["spec"] = {"leaseTransitions": 1}
    lease["metadata"]["annotations"] |= {"c5c3.io/term": "1", "c5c3.io/operator-version-term": "1"}
    assert Installation.from_lease(lease).plane_namespaces is None


# -- readiness --------------------------------------------------------------------------------------------------------


@plane_test
async def test_doctor_fails_for_a_plane_that_is_not_ready_although_its_credential_is(story):
    await story.begins()
    await set_conditions(story, AdminCredentialReady="AdminCredentialReady", Ready="NotAllReady")
    advice = "c5c3-orders explain ControlPlane openstack/cp"
    assert await doctor(story) == [f"fail: openstack/cp is not Ready: the cause -> {advice}"]
    await edit(story, PAUSED)
    assert await doctor(story) == []


@pytest.mark.parametrize(("server", "failures"), [("database", 0), ("messaging", 1)])
@plane_test
async def test_doctor_reports_an_unready_plane_without_keystone_unless_the_database_check_does(story, server, failures):
    await story.apply_plane(services={}, infrastructure={server: {"clusterRef": {"name": "server"}}})
    await set_conditions(story, DBCredentialsReady="NotAllReady", Ready="NotAllReady")
    assert len(await doctor(story)) == failures


@pytest.mark.parametrize("has_password", [True, False])
@plane_test
async def test_rejected_admin_credential_is_logged_as_one_warning(story, caplog, has_password):
    await story.begins()
    if not has_password:
        cloud = {"auth": {"auth_url": URL, **ADMIN_CREDENTIAL}, "region_name": "RegionOne"}
        await story.write("keystone-admin", clouds_yaml=str({"clouds": {"admin": cloud}}))
        await story.edit_plane(korc={"adminCredential": {"passwordSecretRef": {"key": "clouds.yaml"}}})
        await story.turns(8)
    story.keystone.rows[story.keystone.id_of("User", "admin")].fields["enabled"] = False
    await story.turns(30)
    assert await story.reason() == "AuthenticationFailed"
    (warning,) = warnings(caplog)
    assert "Keystone rejected" in warning
    assert "c5c3-orders plane update openstack/cp --credential" in warning
    assert await doctor(story) == [], "another check reports the condition"


# -- secret stores ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("kind", "namespace", "name", "status", "count"),
    [
        (SECRET_STORE, "openstack", TENANT_STORE, "False", 1),
        (SECRET_STORE, "openstack", TENANT_STORE, "True", 0),
        (SECRET_STORE, "team-a", TENANT_STORE, "False", 0),
        (SECRET_STORE, "openstack", "unrelated", "False", 0),
        (CLUSTER_SECRET_STORE, "", "shared", "False", 1),
    ],
)
def test_only_a_failing_store_of_a_control_plane_is_counted(kind, namespace, name, status, count):
    house, with_cluster_store = House(), plane("other")
    with_cluster_store["spec"]["secretStoreRef"] = {"name": "shared"}
    house.handler(CONTROL_PLANE).on_list_page([plane(), with_cluster_store])
    store = {"metadata": {"namespace": namespace, "name": name}}
    house.handler(kind).on_list_page([store])
    assert house.index.health.unready_stores() == 0

    house.handler(kind).on_event("MODIFIED", {**store, "status": {"conditions": [{"type": "Ready", "status": status}]}})
    assert house.index.health.unready_stores() == count
    house.handler(kind).on_list_page([])
    assert house.index.health.unready_stores() == 0


@pytest.mark.parametrize(
    ("kind", "namespace", "status", "count"),
    [
        (CLUSTER_SECRET_STORE, "openstack", "False", 1),
        (CLUSTER_SECRET_STORE, "openstack", "True", 0),
        (CLUSTER_SECRET_STORE, "team-a", "False", 0),
        (SECRET_STORE, "openstack", "False", 0),
    ],
)
async def test_default_store_reports_an_outage_for_a_cluster_store_that_stays_ready(kind, namespace, status, count):
    def store(name, namespace, status):
        conditions = [{"type": "Ready", "status": status, "message": "Vault is sealed"}]
        return {"metadata": {"namespace": namespace, "name": name}, "status": {"conditions": conditions}}

    house, body, default = House(), plane(), store(TENANT_STORE, namespace, status)
    body["spec"]["secretStoreRef"] = {"kind": kind.kind, "name": "shared"}
    house.handler(CONTROL_PLANE).on_list_page([body])
    house.handler(SECRET_STORE).on_list_page([default])
    assert house.index.health.unready_stores() == count

    shared = store("shared", "openstack" if kind is SECRET_STORE else "", "True")
    cluster = SimpleNamespace(
        list=AsyncMock(return_value={"items": [shared]}),
        get=AsyncMock(side_effect=lambda *key: default if key == (SECRET_STORE, namespace, TENANT_STORE) else None),
    )
    checks = await stores._check_stores(cluster, ControlPlane.model_validate(body), [])
    assert len([check for check in checks if "Vault is sealed" in check.text]) == count
