"""A project's gates: which orders are served, how a refusal is reported, and that it stops all changes."""

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KORC_PROJECT, SECRET
from activities.api.steps.payloads import LifecycleState
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneproject.kind import KIND
from tests.support.audit import Audit, writes
from tests.support.world import TARGET, World, run


@pytest.mark.row("P06")
@pytest.mark.real_server
async def test_unassigned_namespace_causes_only_a_read_of_the_plane_and_a_status_write(world: World) -> None:
    await world.plane(assigned=False)
    ref = await world.order()
    audit = Audit(world.stack)
    admitted = await world.reconcile(ref)
    (verdict,) = admitted.refused
    assert (verdict.reason, verdict.requeue_after) == ("NamespaceNotAssigned", 60)
    for word in ("spec.namespaceAssignments", world.order_ns, "the management cluster"):
        assert word in verdict.message
    assert not (await world.live(ref))["metadata"].get("finalizers")
    asked = await audit.asked(world.plane_ns, world.order_ns)
    assert [(one.verb, one.resource) for one in asked if one.namespace == world.plane_ns] == [("get", "controlplanes")]
    assert [one.split(" ->")[0] for one in writes(asked)] == [
        f"patch keystoneprojects/status {world.order_ns}/{ref.name}"
    ]
    conditions = await world.conditions(ref)
    assert conditions["Ready"]["reason"] == "NotAllReady"
    assert conditions["ProjectReady"]["observedGeneration"] == 1


@pytest.mark.row("P06")
async def test_assignment_for_another_cluster_does_not_admit_the_order(world: World) -> None:
    await world.plane(clusters=(TARGET,))
    ref = await world.order()
    assert (await run(world.orders.admit, ref)).refused[0].reason == "NamespaceNotAssigned"
    await world.assign("")
    assert (await run(world.orders.admit, ref)).order.finalized


@pytest.mark.row("P06")
@pytest.mark.real_server
async def test_withdrawn_assignment_freezes_the_order_and_leaves_its_project_unchanged(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    before = (await world.live(ref))["status"]
    await world.assign()
    # A frozen order neither reads nor repairs drift.
    meta = {"metadata": {"labels": {"example.org/touched": "yes"}}, "spec": {"resource": {"description": "edited"}}}
    await world.admin.patch(KORC_PROJECT, world.plane_ns, world.project_of(ref), meta)
    project = await world.korc.projects.get(world.project_of(ref))
    audit = Audit(world.stack)
    await world.reconcile(ref)
    asked = await audit.asked(world.plane_ns)
    assert [(one.verb, one.resource) for one in asked] == [("get", "controlplanes")]
    assert await world.korc.projects.get(world.project_of(ref)) == project
    after = (await world.live(ref))["status"]
    assert await world.reason(ref) == "NamespaceNotAssigned"
    for field in ("projectID", "projectName", "domainName"):
        assert after[field] == before[field]
    assert (await world.live(ref))["metadata"]["finalizers"] == [KIND.finalizer]
    # Deletion does not require the assignment.
    await world.removed(ref)
    assert await world.names() == []
    assert world.keystone.names("Project") == []


@pytest.mark.row("P07")
async def test_on_a_target_cluster_a_missing_plane_looks_like_a_missing_assignment(world: World) -> None:
    dangling = await world.order(cluster=TARGET)
    await world.reconcile(dangling)
    without = await world.conditions(dangling)
    first = await run(world.orders.admit, dangling)
    await world.plane(clusters=("",))
    with_plane = await run(world.orders.admit, dangling)
    await world.reconcile(dangling)
    assert with_plane.refused == first.refused
    assert [v.reason for v in first.refused] == ["NamespaceNotAssigned"]
    assert await world.conditions(dangling) == without
    assert not (await world.live(dangling))["metadata"].get("finalizers")
    await world.assign(TARGET)
    assert (await run(world.orders.admit, dangling)).order.finalized


@pytest.mark.row("P13")
async def test_missing_plane_is_reported_on_the_management_cluster_and_the_order_recovers(world: World) -> None:
    ref = await world.order()
    await world.reconcile(ref)
    ready = (await world.conditions(ref))["ProjectReady"]
    assert ready["reason"] == "ControlPlaneNotFound"
    assert f"{world.plane_ns}/cp" in ready["message"]
    assert (await run(world.orders.admit, ref)).refused[0].requeue_after == 10
    assert not (await world.live(ref))["metadata"].get("finalizers")
    await world.plane()
    async with world.korc.playing():
        await world.reconcile_until(ref, reasons.PROVISIONED)


@pytest.mark.row("P13")
async def test_plane_reference_with_path_characters_is_never_resolved_as_a_path(world: World) -> None:
    """Otherwise a tenant could test for the existence of any object that we may read, including Secrets."""
    await world.plane()
    secret = f"{'../' * 7}api/v1/namespaces/{world.plane_ns}/secrets/private"
    await world.admin.create(SECRET, {"metadata": {"name": "private", "namespace": world.plane_ns}})
    for number, name in enumerate((secret, "cp/status", "cp?watch", "cp#", "../controlplanes/cp")):
        ref = await world.order(f"odd-{number}", plane=name)
        (refused,) = (await run(world.orders.admit, ref)).refused
        assert refused.reason == "ControlPlaneNotFound", name


@pytest.mark.row("P13")
async def test_unready_admin_credential_makes_the_order_wait_and_keeps_its_status_fields(world: World) -> None:
    await world.plane(credential=False)
    ref = await world.order()
    await world.reconcile(ref)
    ready = (await world.conditions(ref))["ProjectReady"]
    assert ready["reason"] == "WaitingForAdminCredential"
    assert f"{world.plane_ns}/cp" in ready["message"]
    live = await world.live(ref)
    assert live["metadata"]["finalizers"] == [KIND.finalizer]
    assert live["status"]["observedGeneration"] == live["metadata"]["generation"]
    assert not {"projectID", "projectName", "domainName"} & set(live["status"])
    assert await world.names() == []
    await world.credential(True)
    async with world.korc.playing():
        await world.reconcile_until(ref, reasons.PROVISIONED)
    status = (await world.live(ref))["status"]
    assert (status["projectName"], status["domainName"]) == (ref.name, "Default")
    assert status["projectID"] == world.keystone.id_of("Project", ref.name)
    # If it is lost later, the status fields stay and the condition names the missing part.
    await world.credential(False)
    await world.reconcile(ref)
    frozen = (await world.live(ref))["status"]
    assert await world.reason(ref) == "WaitingForAdminCredential"
    assert {key: frozen[key] for key in ("projectID", "projectName", "domainName")} == {
        key: status[key] for key in ("projectID", "projectName", "domainName")
    }


@pytest.mark.row("P13")
async def test_spec_edit_raises_the_observed_generation_and_keeps_the_transition_times(world: World) -> None:
    await world.plane()
    ref = await world.ready()
    # Spelling out the default is not a rename, but it increments the generation.
    await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"spec": {"projectName": ref.name}})
    before = await world.conditions(ref)
    await world.reconcile(ref)
    live = await world.live(ref)
    assert live["metadata"]["generation"] == 2
    assert live["status"]["observedGeneration"] == 2
    after = await world.conditions(ref)
    assert {each["observedGeneration"] for each in after.values()} == {2}
    assert {t: c["lastTransitionTime"] for t, c in after.items()} == {t: c["lastTransitionTime"] for t, c in before.items()}  # fmt: skip  # noqa: E501


async def test_gates_are_skipped_for_an_order_that_is_gone_or_being_deleted(world: World) -> None:
    await world.plane()
    ref = await world.order(finalizers=("example.org/hold",))
    await world.delete(ref)
    admitted = await run(world.orders.admit, ref)
    assert admitted.state is LifecycleState.DELETING
    # No finalizer is added during deletion (the server would return 422).
    assert (await world.live(ref))["metadata"]["finalizers"] == ["example.org/hold"]
    await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"metadata": {"finalizers": None}})
    assert (await run(world.orders.admit, ref)).state is LifecycleState.GONE
    assert (await run(world.orders.examine, ref)).state is LifecycleState.GONE
