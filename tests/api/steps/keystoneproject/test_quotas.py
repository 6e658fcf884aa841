"""A project's quotas, with fakes of K-ORC and of the OpenStack services."""

import json
import logging
import re
from datetime import UTC, datetime, timedelta

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, KORC_PROJECT, LEASE
from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.payloads import MOVED, PollInput
from activities.api.text.times import rfc3339
from activities.keystone.projects import RETENTION_RECORD
from activities.kinds.keystoneproject.quotas import RECORD
from deploy.local.authority import authority
from tests.support.fakes.keystone import ADMIN_CREDENTIAL
from tests.support.fakes.openstack import store_credential
from tests.support.runner import Runner
from tests.support.world import TARGET, run

pytestmark = pytest.mark.usefixtures("short_lingering")

ALL = {"compute": {"cores": 100}, "volume": {"gigabytes": 500}, "network": {"floatingip": 2}}


async def edit_plane(world, **spec):
    await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", {"spec": spec})


async def assign(world, quotas, cluster="", **fields):
    (entry,) = world.entries(cluster)
    await edit_plane(world, namespaceAssignments=[{**entry, "quotas": quotas, **fields}])


async def status(world, ref):
    return (await world.live(ref))["status"]


async def reconciled(world, ref):
    """Reconciles once, and returns `QuotasReady`."""
    await world.reconcile(ref)
    return (await world.conditions(ref)).get("QuotasReady")


async def record(world, ref):
    child = await world.admin.get(KORC_PROJECT, world.plane_ns, world.project_of(ref))
    return json.loads((child["metadata"].get("annotations") or {}).get(RECORD, "null"))


async def with_quotas(world, cloud, quotas=ALL):
    """Returns a Ready order and its project's ID. The requests so far are forgotten."""
    await assign(world, quotas)
    ref = await world.ready()
    cloud.puts.clear()
    return ref, (await status(world, ref))["projectID"]


async def test_new_project_has_its_quotas_in_the_first_status_that_reports_it(world, cloud):
    await assign(world, ALL)
    ref = await world.order()
    assert (await reconciled(world, ref))["reason"] == "WaitingForProject"
    assert cloud.paths == []
    async with world.korc.playing():
        await world.reconcile_until(ref, "ProjectProvisioned")

    found = await status(world, ref)
    assert [(each["type"], each["reason"]) for each in found["conditions"]] == [
        ("ProjectReady", "ProjectProvisioned"),
        ("QuotasReady", "QuotasSet"),
        ("Ready", "AllReady"),
    ]
    assert sorted(cloud.puts) == sorted((service, found["projectID"], limits) for service, limits in ALL.items())
    assert found["quotas"] == ALL
    assert await record(world, ref) == {"projectID": found["projectID"], "quotas": ALL}
    assert not any(path.startswith("/tenant") for path in cloud.paths)


async def test_application_credential_sets_quotas_too(world, cloud):
    await store_credential(world, cloud.clouds_yaml(ADMIN_CREDENTIAL, project_name="admin"), cloud.ca)
    ref, _ = await with_quotas(world, cloud)
    assert (await status(world, ref))["quotas"] == ALL


@pytest.mark.parametrize("quotas", [{}, {"compute": {}}])
async def test_order_without_quotas_has_no_condition_and_sends_nothing(world, cloud, quotas):
    ref, _ = await with_quotas(world, cloud, quotas)
    assert list(await world.conditions(ref)) == ["ProjectReady", "Ready"]
    assert "quotas" not in await status(world, ref)
    assert cloud.paths == []


async def test_existing_project_gets_quotas_only_while_it_is_listed(world, cloud):
    ref = await world.order("shared")
    await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"spec": {"existing": True}})
    id_ = world.keystone.add("Project", "shared", domainID="default")
    allowed = [{"name": "shared", "domainName": "Default", "id": id_}]
    await assign(world, ALL, allowedProjects=allowed)
    async with world.korc.playing():
        await world.reconcile_until(ref, "ProjectProvisioned")
    assert list(await world.conditions(ref)) == ["ProjectReady", "Ready"]
    assert cloud.paths == []

    await assign(world, ALL, allowedProjects=allowed, projectQuotas={"shared": {}})
    assert (await reconciled(world, ref))["reason"] == "QuotasSet"
    # An order that was restored without its status keeps its record too.
    await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"status": {"projectID": None}}, sub="status")
    await world.reconcile(ref)
    assert sorted(cloud.puts) == sorted((service, id_, limits) for service, limits in ALL.items())

    await assign(world, ALL, allowedProjects=allowed)
    assert (await reconciled(world, ref), await record(world, ref)) == (None, None)


async def test_edit_sends_only_the_changed_keys(world, cloud):
    ref, project = await with_quotas(world, cloud)
    cloud.limits["compute", project]["cores"] = 7
    world.use(Runner(world.clusters))
    await world.reconcile(ref)
    assert cloud.puts == []

    await assign(world, {**ALL, "compute": {"cores": 100, "ram": -1}})
    assert (await reconciled(world, ref))["status"] == "True"
    assert cloud.puts == [("compute", project, {"ram": -1})]
    assert cloud.limits["compute", project] == {"cores": 7, "ram": -1}


@pytest.mark.parametrize("kept", [{"volume": ALL["volume"]}, {}])
async def test_removed_key_stays_in_openstack_and_is_sent_again_if_it_returns(world, cloud, kept):
    ref, project = await with_quotas(world, cloud)
    await assign(world, kept)
    assert bool(await reconciled(world, ref)) == bool(kept)
    assert (await status(world, ref)).get("quotas", {}) == kept
    assert (await world.conditions(ref))["Ready"]["status"] == "True"
    assert cloud.puts == []

    await assign(world, {**kept, "compute": ALL["compute"]})
    await world.reconcile(ref)
    assert cloud.puts == [("compute", project, {"cores": 100})]


async def test_removing_rejected_quotas_makes_the_order_ready(world, cloud):
    ref, _ = await with_quotas(world, cloud, {"compute": {"coers": 1}})
    assert (await world.conditions(ref))["Ready"]["status"] == "False"
    await assign(world, {})
    assert await reconciled(world, ref) is None
    assert (await world.conditions(ref))["Ready"]["status"] == "True"


@pytest.mark.parametrize("text", ["not JSON", json.dumps({"projectID": "another", "quotas": ALL})])
async def test_record_that_is_unreadable_or_about_another_project_confirms_nothing(world, cloud, text):
    ref, project = await with_quotas(world, cloud)
    change = {"metadata": {"annotations": {RECORD: text}}}
    await world.admin.patch(KORC_PROJECT, world.plane_ns, world.project_of(ref), change)
    await world.reconcile(ref)
    assert len(cloud.puts) == 3
    assert await record(world, ref) == {"projectID": project, "quotas": ALL}


async def test_forged_status_neither_confirms_a_value_nor_selects_a_project(world, cloud):
    ref = await world.ready(cluster=TARGET)
    project = (await status(world, ref))["projectID"]
    forged = {"status": {"projectID": "f" * 32, "quotas": ALL}}
    await world.target.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, forged, sub="status")
    await assign(world, ALL, TARGET)

    await run(world.steps.set_quotas, await world.inputs(ref))
    assert [id_ for _, id_, _ in cloud.puts] == [project] * 3


@pytest.mark.parametrize(
    "change",
    [
        {"metadata": {"labels": {"c5c3.io/keystoneproject-namespace": "another"}}},
        {"spec": {"managementPolicy": "unmanaged"}},
        None,
    ],
    ids=["foreign", "import", "deleted"],
)
async def test_project_that_changes_hands_between_the_steps_gets_no_quotas(world, cloud, change, monkeypatch):
    ref = await world.ready()
    await assign(world, ALL)
    inputs = await world.inputs(ref)
    live = await world.admin.get(KORC_PROJECT, world.plane_ns, world.project_of(ref))
    for part, fields in (change or {"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}).items():
        live[part] |= fields
    read = world.clusters.management.get

    async def get(kind, *where, **options):
        return live if kind == KORC_PROJECT else await read(kind, *where, **options)

    monkeypatch.setattr(world.clusters.management, "get", get)
    (verdict,) = (await run(world.steps.set_quotas, inputs)).verdicts
    assert (verdict.reason, cloud.paths) == ("WaitingForProject", [])


@pytest.mark.parametrize(
    ("limits", "reason", "text"),
    [
        ({"compute": {"coers": 1}}, "QuotasRefused", "Nova rejected compute.coers=1: "),
        ({"compute": {"floating_ips": 1}}, "QuotasRefused", "Unknown quota resource 'floating_ips'"),
        ({"network": {"pool": 1}}, "QuotasRefused", "Neutron rejected network.pool=1: "),
        ({"network": {"force": 1}}, "QuotasIgnored", "Neutron accepted network.force=1 but did not apply it"),
    ],
)
async def test_failure_names_service_and_key_and_does_not_stop_the_other_services(world, cloud, limits, reason, text):
    ref, _ = await with_quotas(world, cloud, {**limits, "volume": ALL["volume"]})
    conditions = await world.conditions(ref)
    assert conditions["QuotasReady"]["reason"] == reason
    assert text in conditions["QuotasReady"]["message"]
    assert text in conditions["Ready"]["message"]
    assert conditions["ProjectReady"]["status"] == "True"
    assert (await status(world, ref))["quotas"] == {"volume": ALL["volume"]}


async def test_first_applicable_reason_is_reported_with_every_problem(world, cloud):
    cloud.unified_limits = True
    cloud.answers["volume"] = 503, b"<html>request 4711</html>", {}
    cloud.answers["network"] = 403, {"NeutronError": {"message": "Disallowed by policy"}}, {}
    await edit_plane(world, quotaEndpoints={"network": None})
    ref, _ = await with_quotas(world, cloud)
    missing = (await world.conditions(ref))["QuotasReady"]
    assert missing["reason"] == "QuotaEndpointMissing"
    command = f"`c5c3-orders plane assign {world.plane_ns}/cp {world.order_ns} --quota network.floatingip=2`"
    assert command in missing["message"]
    assert "Nova accepted compute.cores=100" in missing["message"]
    assert missing["message"].endswith(f"volume.gigabytes=500 in Cinder: {cloud.urls['volume']} returned HTTP 503.")

    await edit_plane(world, quotaEndpoints=cloud.urls)
    assert (await reconciled(world, ref))["reason"] == "QuotasRefused"
    del cloud.answers["network"]
    assert (await reconciled(world, ref))["reason"] == "QuotasIgnored"
    cloud.unified_limits = False
    assert (await reconciled(world, ref))["reason"] == "QuotasError"
    del cloud.answers["volume"]
    assert (await reconciled(world, ref))["reason"] == "QuotasSet"


async def test_command_for_a_missing_url_edits_the_prefix_and_does_not_override_it(world, cloud):
    prefix = f"{world.order_ns.partition('-')[0]}-*"
    await edit_plane(world, quotaEndpoints=None)
    await assign(world, {"volume": {"gigabytes_fast ssd": 1}}, TARGET, namespace=prefix)
    ref = await world.ready(cluster=TARGET)
    message = (await world.conditions(ref))["QuotasReady"]["message"]
    assert f"'{prefix}@{TARGET}' --quota 'volume.gigabytes_fast ssd=1'`" in message
    assert cloud.paths == []
    poll = PollInput(ref=ref, generation=1, verdicts=world.verdicts[ref], every=600)
    assert not await run(world.orders._needs_reconcile, poll)


async def test_limit_below_the_usage_is_forced_and_cinder_refuses_only_that_key_until_the_usage_drops(world, cloud):
    ref, project = await with_quotas(world, cloud)
    cloud.usage = {("compute", "cores"): 50, ("volume", "gigabytes"): 50, ("network", "floatingip"): 2}
    lowered = {"compute": {"cores": 10}, "volume": {"gigabytes": 10, "volumes": 3}, "network": {"floatingip": 1}}
    await assign(world, lowered)
    assert (await reconciled(world, ref))["message"].startswith("Cinder rejected volume.gigabytes=10: ")
    assert (await status(world, ref))["quotas"] == {**lowered, "volume": {"gigabytes": 50, "volumes": 3}}

    cloud.puts.clear()
    cloud.usage.clear()
    assert (await reconciled(world, ref))["reason"] == "QuotasSet"
    assert cloud.puts == [("volume", project, {"gigabytes": 10})]
    assert await record(world, ref) == {"projectID": project, "quotas": lowered}


async def test_refused_keys_are_sent_alone_after_the_others(world, cloud):
    ref, _ = await with_quotas(world, cloud, {"compute": {"a": 1, "b": 2, "cores": 3}})
    await assign(world, {"compute": {"a": 1, "b": 2, "cores": 3, "instances": 4, "ram": 5}})
    message = (await reconciled(world, ref))["message"]
    assert [limits for _, _, limits in cloud.puts] == [{"instances": 4, "ram": 5}, {"a": 1}, {"b": 2}]
    assert re.findall("Nova rejected ([^:]+):", message) == ["compute.a=1", "compute.b=2"]


async def test_every_key_gets_its_turn_if_each_attempt_runs_out_of_time(world, cloud, monkeypatch):
    ref, project = await with_quotas(world, cloud, {"volume": {"volumes": 10}})
    send = world.steps.openstack.set_quotas

    async def only_three_requests(*request):
        deadline = request[-1] if len(cloud.puts) < 3 else 0.0
        return await send(*request[:-1], deadline)

    async def attempts(count):
        for _ in range(count):
            cloud.puts.clear()
            await world.reconcile(ref)

    monkeypatch.setattr(world.steps.openstack, "set_quotas", only_three_requests)
    cloud.usage["volume", "volumes"] = 2
    await assign(world, {"volume": {**dict.fromkeys("abcd", 1), "gigabytes": 5, "volumes": 1}})
    await attempts(3)
    assert cloud.limits["volume", project] == {"gigabytes": 5, "volumes": 10}
    cloud.usage.clear()
    await attempts(2)
    assert (await status(world, ref))["quotas"] == {"volume": {"gigabytes": 5, "volumes": 1}}


async def test_failing_service_gets_one_request_for_all_refused_keys(world, cloud):
    ref, _ = await with_quotas(world, cloud, {"compute": {"a": 1, "b": 2}})
    cloud.answers["compute"] = 503, b"", {}
    cloud.paths.clear()
    assert (await reconciled(world, ref))["message"].startswith("Cannot set compute.a=1, compute.b=2 in Nova: ")
    assert len(cloud.paths) == 1


async def test_override_replaces_single_keys_and_its_removal_sends_the_namespaces_value(world, cloud):
    ref, project = await with_quotas(world, cloud)
    override = {ref.name.upper(): {"compute": {"cores": 400, "ram": 1}}, "another": {"volume": {"volumes": 1}}}
    for cores, overrides, sent in [
        (100, override, [{"cores": 400, "ram": 1}]),
        (120, override, []),
        (120, {}, [{"cores": 120}]),
    ]:
        cloud.puts.clear()
        await assign(world, {**ALL, "compute": {"cores": cores}}, projectQuotas=overrides)
        assert (await reconciled(world, ref))["reason"] == "QuotasSet"
        assert cloud.puts == [("compute", project, limits) for limits in sent]


async def test_forged_status_does_not_select_the_override_of_an_allowed_project(world, cloud):
    ref = await world.ready(cluster=TARGET)
    allowed = {"name": ref.name, "domainName": "corp", "id": "f" * 32}
    fields = {"allowedProjects": [allowed], "projectQuotas": {ref.name: {"compute": {"cores": 400}}}}
    await assign(world, {"compute": {"cores": 1}}, TARGET, **fields)
    inputs = await world.inputs(ref)
    await run(world.steps.set_quotas, inputs.with_status({"projectID": allowed["id"]}))
    await world.reconcile(ref)
    assert [limits for _, _, limits in cloud.puts] == [{"cores": 1}]


async def test_command_for_a_missing_url_repeats_an_override_as_an_override(world, cloud):
    ref = await world.ready()
    await edit_plane(world, quotaEndpoints=None)
    await assign(world, {}, projectQuotas={ref.name: {"compute": {"cores": 400}}})
    assert f"--for-project={ref.name} --quota compute.cores=400`" in (await reconciled(world, ref))["message"]


@pytest.mark.parametrize("is_killed", [False, True], ids=["lost response", "killed worker"])
async def test_reverted_edit_is_sent_if_the_edit_may_have_been_applied(world, cloud, is_killed, monkeypatch):
    ref, project = await with_quotas(world, cloud)
    await assign(world, {**ALL, "compute": {"cores": 10}})
    if is_killed:
        send = world.steps.openstack.set_quotas

        async def send_and_die(*request):
            await send(*request)
            raise ApplicationError("killed", non_retryable=True)

        monkeypatch.setattr(world.steps.openstack, "set_quotas", send_and_die)
    else:
        cloud.lost.add("compute")
    await world.reconcile(ref, raising=False)
    assert cloud.limits["compute", project] == {"cores": 10}

    monkeypatch.undo()
    cloud.lost.clear()
    await assign(world, ALL)
    assert (await reconciled(world, ref))["reason"] == "QuotasSet"
    assert cloud.limits["compute", project] == {"cores": 100}


@pytest.mark.parametrize(
    ("lasted", "limit", "pause"), [(0, 1, 10), (400, 1, 200), (86400, 1, 600), (-86400, 1, 10), (86400, 2, 10)]
)
async def test_pause_before_a_retry_grows_to_ten_minutes_while_the_same_values_fail(world, cloud, lasted, limit, pause):
    ref, _ = await with_quotas(world, cloud, {"compute": {"coers": 1}})
    began = datetime.now(UTC)
    recorded = await record(world, ref)
    recorded["failure"]["since"] = rfc3339(began - timedelta(seconds=lasted))
    change = {"metadata": {"annotations": {RECORD: json.dumps(recorded)}}}
    await world.admin.patch(KORC_PROJECT, world.plane_ns, world.project_of(ref), change)
    await assign(world, {"compute": {"coers": limit}})
    # The time for which the order has waited for its project does not count.
    waited = {"type": "QuotasReady", "status": "False", "lastTransitionTime": "2020-01-01T00:00:00Z"}
    inputs = (await world.inputs(ref)).with_status({"conditions": [waited]})
    (verdict,) = (await run(world.steps.set_quotas, inputs)).verdicts
    elapsed = (datetime.now(UTC) - began).total_seconds()
    assert pause - 1 <= (verdict.until - began).total_seconds() <= pause + 2 * elapsed + 1
    assert verdict.requeue_after is None


async def test_read_only_check_and_paused_control_plane_contact_no_service(world, cloud):
    ref = await world.ready()
    await assign(world, ALL)
    checked = await world.steps.check(await world.inputs(ref))
    assert [verdict.status for verdict in checked.outcome.verdicts] == [True, False]
    await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", {"metadata": {"annotations": {PAUSED: "true"}}})
    await world.reconcile(ref, resync=True)
    assert "paused" in (await world.conditions(ref))["QuotasReady"]["message"]
    assert cloud.paths == []


async def test_step_sends_nothing_once_its_namespace_is_unassigned(world, cloud):
    ref = await world.ready()
    await assign(world, ALL)
    inputs = await world.inputs(ref)
    await world.assign()
    with pytest.raises(ApplicationError) as error:
        await run(world.steps.set_quotas, inputs)
    assert (error.value.type, cloud.paths) == (MOVED, [])


async def test_rejected_order_waits_for_its_project_and_a_frozen_one_has_no_quotas(world, cloud):
    ref, _ = await with_quotas(world, cloud)
    await world.credential(False)
    assert (await reconciled(world, ref))["reason"] == "WaitingForProject"
    assert (await status(world, ref))["quotas"] == ALL
    await world.assign()
    assert await reconciled(world, ref) is None
    assert "quotas" not in await status(world, ref)

    await world.credential(True)
    await assign(world, ALL)
    assert (await reconciled(world, ref))["reason"] == "QuotasSet"
    assert ((await status(world, ref))["quotas"], cloud.puts) == (ALL, [])


async def test_rejected_password_is_tried_once_until_the_credential_changes(world, cloud, caplog):
    caplog.set_level(logging.DEBUG)
    refs = [await world.ready(f"project-{number}") for number in range(3)]
    old = cloud.password
    cloud.change_password("the new password")
    await assign(world, ALL)
    for ref in refs * 2:
        assert "Keystone rejected the admin credential" in (await reconciled(world, ref))["message"]
    assert cloud.failed_logins == 1

    await store_credential(world, cloud.clouds_yaml(password=cloud.password), cloud.ca)
    for ref in refs:
        assert (await reconciled(world, ref))["reason"] == "QuotasSet"
    assert cloud.logins == 2
    assert not any(secret in caplog.text for secret in (old, cloud.password, *cloud.tokens))


async def test_new_transition_of_the_planes_condition_permits_another_attempt(world, cloud):
    old, cloud.password = cloud.password, "locked"
    ref, _ = await with_quotas(world, cloud)
    cloud.password = old
    assert (await reconciled(world, ref))["reason"] == "QuotasError"
    plane = await world.admin.get(CONTROL_PLANE, world.plane_ns, "cp")
    again = {**plane["status"]["conditions"][0], "lastTransitionTime": "2099-01-01T00:00:00Z"}
    await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", {"status": {"conditions": [again]}}, sub="status")
    assert (await reconciled(world, ref))["reason"] == "QuotasSet"


async def test_servers_are_verified_with_the_planes_ca(world, cloud, tmp_path):
    await store_credential(world, cloud.clouds_yaml(), authority(tmp_path, "another").certificate.read_text())
    ref, _ = await with_quotas(world, cloud)
    assert "cannot be verified with the ControlPlane's CA" in (await world.conditions(ref))["QuotasReady"]["message"]
    assert cloud.paths == []


async def stop_order(world, ref, how):
    """Does something after which the order's own steps no longer reach its quotas."""
    if how == "paused":
        await world.annotate(ref, PAUSED, "true")
    elif how == "revoked":
        now = datetime.now(UTC)
        revoke_request = RevokeRequest(
            plane_namespace=world.plane_ns, namespace=ref.namespace, since=now, requested=now
        )
        await world.admin.create(LEASE, revoke_request.lease())
    else:
        await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"spec": {"existing": True}})


@pytest.mark.parametrize("how", ["paused", "revoked", "edited"])
async def test_assignment_applies_to_the_project_of_an_order_that_is_not_reconciled(world, cloud, how):
    ref, project = await with_quotas(world, cloud, {"compute": {"cores": 100}})
    await stop_order(world, ref, how)
    await assign(world, {"compute": {"cores": 4}}, retainProjects=True)
    await world.reconcile(ref)
    assert cloud.puts == [("compute", project, {"cores": 4})]
    await edit_plane(world, namespaceAssignments=[])
    child = await world.admin.get(KORC_PROJECT, world.plane_ns, world.project_of(ref))
    assert RETENTION_RECORD in child["metadata"]["annotations"]
    await world.annotate(ref, PAUSED, None)
    await world.removed(ref)
    assert project in world.keystone.rows


@pytest.mark.parametrize("obstacle", ["is paused", "has no working admin credential"])
async def test_nothing_is_sent_for_a_paused_order_whose_control_plane(world, cloud, obstacle):
    ref, _ = await with_quotas(world, cloud)
    await stop_order(world, ref, "paused")
    if obstacle == "is paused":
        await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", {"metadata": {"annotations": {PAUSED: "true"}}})
    else:
        await world.credential(False)
    await assign(world, {"compute": {"cores": 4}})
    await world.reconcile(ref)
    assert cloud.puts == []


async def resynced(world, ref):
    async with world.korc.playing():
        await world.reconcile(ref, resync=True)
    return (await world.conditions(ref))["QuotasReady"]


@pytest.mark.parametrize("paused", [None, "true"])
async def test_resync_corrects_a_declared_key_and_keeps_an_undeclared_one(world, cloud, paused):
    ref, project = await with_quotas(world, cloud)
    await world.annotate(ref, PAUSED, paused)
    await resynced(world, ref)
    assert cloud.puts == []
    cloud.limits["compute", project] |= {"cores": 999, "ram": 1}
    await resynced(world, ref)
    assert (cloud.puts, cloud.limits["compute", project]) == (
        [("compute", project, {"cores": 100})],
        {"cores": 100, "ram": 1},
    )


async def test_service_that_cannot_be_read_keeps_the_order_ready_and_the_others_are_corrected(world, cloud):
    ref, project = await with_quotas(world, cloud)
    cloud.answers["compute"] = (503, {}, {})
    cloud.limits["network", project]["floatingip"] = 9
    assert (await resynced(world, ref))["status"] == "True"
    assert cloud.puts == [("network", project, {"floatingip": 2})]


async def test_resync_sends_nothing_if_another_order_has_other_quotas_for_the_project(world, cloud):
    ref, project = await with_quotas(world, cloud)
    theirs = json.dumps({"projectID": project, "quotas": {"compute": {"cores": 8}}})
    meta = {"labels": {"c5c3.io/keystoneproject-name": "guest"}, "annotations": {RECORD: theirs}}
    login = {"secretName": "theirs", "cloudName": "admin"}
    spec = {"cloudCredentialsRef": login, "managementPolicy": "unmanaged", "import": {"filter": {"name": "any"}}}
    await world.child("guest", {"metadata": meta, "spec": spec})
    await world.admin.patch(KORC_PROJECT, world.plane_ns, "guest", {"status": {"id": project}}, sub="status")
    cloud.limits["compute", project]["cores"] = 8
    await world.reconcile(ref, resync=True)
    assert "It now has compute.cores=8" in (await reconciled(world, ref))["message"]
    assert (cloud.puts, (await status(world, ref))["quotas"]["compute"]) == ([], {"cores": 8})


@pytest.mark.parametrize(("region", "is_corrected"), [("RegionOne", False), ("RegionTwo", True), (None, True)])
async def test_quotas_of_another_region_or_in_a_tenants_namespace_do_not_stop_a_correction(
    world, cloud, region, is_corrected
):
    ref, project = await with_quotas(world, cloud)
    spec = (await world.admin.get(CONTROL_PLANE, world.plane_ns, "cp"))["spec"]
    place = {"name": "second", "namespace": world.order_ns}
    if region:
        await world.admin.create(CONTROL_PLANE, {"metadata": place, "spec": {**spec, "region": region}})
    theirs = json.dumps({"projectID": project, "quotas": {"compute": {"cores": 8}}})
    meta = {**place, "labels": {"c5c3.io/keystoneproject-name": "guest"}, "annotations": {RECORD: theirs}}
    login = {"secretName": "theirs", "cloudName": "admin"}
    spec = {"cloudCredentialsRef": login, "managementPolicy": "unmanaged", "import": {"filter": {"name": "any"}}}
    await world.admin.create(KORC_PROJECT, {"metadata": meta, "spec": spec})
    await world.admin.patch(KORC_PROJECT, world.order_ns, "second", {"status": {"id": project}}, sub="status")
    cloud.limits["compute", project]["cores"] = 999
    await world.reconcile(ref, resync=True)
    assert cloud.limits["compute", project]["cores"] == (100 if is_corrected else 999)


async def test_cinder_limit_below_the_usage_follows_the_usage_down_and_never_up(world, cloud):
    ref, project = await with_quotas(world, cloud)
    await assign(world, {"volume": {"gigabytes": 100}})
    for used, limit, reason in [
        (150, 150, "QuotasRefused"),
        (170, 150, "QuotasRefused"),
        (120, 120, "QuotasRefused"),
        (90, 100, "QuotasSet"),
    ]:
        cloud.usage["volume", "gigabytes"] = used
        assert (await reconciled(world, ref))["reason"] == reason
        assert cloud.limits["volume", project] == (await status(world, ref))["quotas"]["volume"] == {"gigabytes": limit}


async def test_message_quotes_only_the_first_errors_of_a_service(world, cloud):
    ref = await world.ready()
    await assign(world, {"network": {f"unknown{number}": 1 for number in range(16)}})
    message = (await reconciled(world, ref))["message"]
    assert (message.count("returned HTTP 400"), message.count("network.unknown")) == (2, 16)
