"""Orders served by the real watcher and the real worker on real API servers, with a fake K-ORC."""

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, KEYSTONE_ROLE_ASSIGNMENT, KORC_PROJECT
from activities.keystone import membership
from activities.kinds.keystoneproject import reasons
from tests.support.audit import WRITES, Audit, naming
from tests.support.programs import Product
from tests.support.request_counts import EXPECTED
from tests.support.waiting import next_second, reconciled, until
from tests.support.world import TARGET


async def test_order_reports_each_stage_of_korcs_progress_and_becomes_ready(product: Product) -> None:
    world = product.world
    await world.plane()
    ref = await world.order(project="finance")
    await world.korc.projects.notice(world.probe_of(ref))
    await product.reads(ref, reasons.PROBING)
    await world.korc.projects.absent(world.probe_of(ref))
    await world.korc.projects.let_go(world.probe_of(ref))
    await world.korc.projects.waits_for(world.project_of(ref), "Domain/cp-domain-default")
    live = await product.reads(ref, reasons.WAITING)
    await world.korc.projects.available(world.project_of(ref), "0123456789abcdef")
    live = await product.reads(ref, reasons.PROVISIONED)
    status = live["status"]
    assert status["projectID"] == "0123456789abcdef"
    assert (status["projectName"], status["domainName"], status["observedGeneration"]) == ("finance", "Default", 1)
    assert await world.names() == [world.project_of(ref)]


async def test_order_becomes_ready_within_its_budget_of_history_events_and_api_requests(product: Product) -> None:
    world = product.world
    await world.plane()
    # The watcher looks up the admin's Secret once per ControlPlane. That request is not an order's.
    await until(lambda: world.audit.asked(world.plane_ns), lambda asked: naming(asked, ["k-orc-clouds-yaml"]))
    for cluster in ("", TARGET):
        home, target = Audit(world.stack), Audit(world.stack, "target")
        async with world.korc.playing():
            ref = await world.order("reporting" if not cluster else "edge", cluster=cluster)
            await product.reads(ref, reasons.PROVISIONED)
        events = await product.events(ref)
        await reconciled(product.client.get_workflow_handle(ref.workflow_id))
        asked = await home.asked(world.plane_ns, world.order_ns) + await target.asked(world.order_ns)
        asked.sort(key=lambda one: one.at)
        until_ready = next(i for i, one in enumerate(asked, 1) if one.resource == "keystoneprojects/status")
        assert events <= 90
        # On a target cluster, the admission also looks for claims under the cluster's other names.
        budget = EXPECTED["KeystoneProject"].until_ready + (2 if cluster else 1)
        assert until_ready <= budget, [str(one) for one in asked]
        assert [one for one in asked[until_ready:] if one.verb in WRITES] == []


@pytest.mark.row("P13")
async def test_changes_of_the_plane_and_its_assignments_signal_the_waiting_order(product: Product) -> None:
    world = product.world
    ref = await world.order()
    await product.reads(ref, "ControlPlaneNotFound")
    changes = {
        "NamespaceNotAssigned": lambda: world.plane(assigned=False, credential=False),
        "WaitingForAdminCredential": lambda: world.assign(""),
        reasons.PROBING: lambda: world.credential(True),
    }
    for reason, change in changes.items():
        before = await product.signals(ref)
        await change()
        await until(lambda: product.signals(ref), before.__lt__)
        await product.reads(ref, reason)


@pytest.mark.row("S18")
async def test_an_order_without_our_finalizer_is_left_alone_when_it_is_deleted(product: Product) -> None:
    world = product.world
    ref = await world.order(finalizers=("example.org/hold",))
    await product.reads(ref, "ControlPlaneNotFound")
    before = await world.live(ref)
    await world.delete(ref)
    await product.closed(ref)
    live = await world.live(ref)
    assert live["metadata"]["finalizers"] == ["example.org/hold"]
    assert live.get("status") == before["status"]
    await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"metadata": {"finalizers": None}})
    await product.gone(ref)
    await product.watcher_caught_up()
    assert not await product.is_open(ref)


async def test_deletion_held_by_a_role_assignment_resumes_when_the_assignment_is_deleted(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order()
        await product.reads(ref, reasons.PROVISIONED)
        spec = {
            "controlPlaneRef": {"name": "cp", "namespace": world.plane_ns},
            "userRef": {"name": "someone"},
            "projectRef": {"name": ref.name},
            "role": "member",
        }
        meta = {"name": "member", "namespace": ref.namespace}
        assignment = await world.admin.create(KEYSTONE_ROLE_ASSIGNMENT, {"metadata": meta, "spec": spec})
        await next_second()
        await world.delete(ref)
        live = await product.reads(ref, membership.REFERENCED_BY_ASSIGNMENTS)
        assert "deletionTimestamp" in live["metadata"]
        assert await world.names() == [world.project_of(ref)]
        await world.admin.delete(KEYSTONE_ROLE_ASSIGNMENT, ref.namespace, "member", assignment["metadata"]["uid"])
        await product.gone(ref)
        await product.closed(ref)
    assert world.keystone.names("Project") == []


@pytest.mark.row("P16")
async def test_deletion_waits_and_reports_the_pause_while_the_order_or_its_plane_is_paused(product: Product) -> None:
    world = product.world
    await world.plane()
    on, off = ({"metadata": {"annotations": {"c5c3.io/paused": value}}} for value in ("true", None))

    async def reports_pause(where: str) -> bool:
        message = str((await world.conditions(ref))["Ready"]["message"])
        return message.startswith("Deletion waits") and "c5c3.io/paused" in message and where in message

    async with world.korc.playing():
        ref = await world.order()
        await product.reads(ref, reasons.PROVISIONED)
        await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, on)
        await world.delete(ref)
        await until(lambda: reports_pause("on this order"))
        # Pause the plane before unpausing the order.
        await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", on)
        await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, off)
        await until(lambda: reports_pause("on ControlPlane"))
        assert await world.names() == [world.project_of(ref)]
        assert "deletionTimestamp" not in (await world.korc.projects.there(world.project_of(ref)))["metadata"]
        await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", off)
        await product.gone(ref)


@pytest.mark.parametrize("gated", [False, pytest.param(True, marks=[pytest.mark.prove, pytest.mark.timeout(900)])])
async def test_every_wait_ends_by_polling_while_the_watcher_is_stopped(product: Product, gated: bool) -> None:
    """The watcher is stopped, so each wait must end by polling. That takes three minutes for each gate."""
    world = product.world
    if not gated:
        await world.plane()
    ref = await world.order()
    await product.reads(ref, "ControlPlaneNotFound" if gated else reasons.PROBING)
    await product.stop("watcher")
    try:
        if gated:
            await world.plane(credential=False)
            await product.reads(ref, "WaitingForAdminCredential", 400)
            await world.credential(True)
            await product.reads(ref, reasons.PROBING, 400)
        await world.korc.projects.absent(world.probe_of(ref))
        await world.korc.projects.let_go(world.probe_of(ref))
        await world.korc.projects.there(world.project_of(ref))
        await world.korc.projects.let_go(world.probe_of(ref))
        await world.korc.projects.terminal(
            world.project_of(ref), "invalid configuration creating resource: expected 201, but got 400: no such domain"
        )
        await product.reads(ref, reasons.FAILED)
        await world.korc.projects.available(world.project_of(ref))
        await product.reads(ref, reasons.PROVISIONED)
    finally:
        await product.start("watcher")


@pytest.mark.row("T15")
async def test_runs_end_if_their_order_vanished_while_the_watcher_was_down(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ready = await world.order("ready")
        await product.reads(ready, reasons.PROVISIONED)
    waiting = await world.order("waiting")
    await product.reads(waiting, reasons.PROBING)
    await product.stop("watcher")
    for ref in (ready, waiting):
        await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"metadata": {"finalizers": None}})
        await world.delete(ref)
        await product.gone(ref)
    await product.closed(waiting)  # by polling
    assert await product.is_open(ready)  # it got no signal
    await product.start("watcher")
    await product.closed(ready)


async def test_deleted_project_child_is_recreated_and_the_order_gets_the_new_id(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order()
        await product.reads(ref, reasons.PROVISIONED)
        first = (await world.live(ref))["status"]["projectID"]
        live = await world.korc.projects.there(world.project_of(ref))
        await world.admin.delete(KORC_PROJECT, world.plane_ns, world.project_of(ref), live["metadata"]["uid"])

        async def another() -> bool:
            status = (await world.live(ref)).get("status") or {}
            return bool(status.get("projectID") != first and status["conditions"][0]["status"] == "True")

        await until(another)
        await world.probe_gone(ref)
    assert await world.names() == [world.project_of(ref)]
