"""A crash between creating and recording, or a lost response, leaves no duplicates and no error."""

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import StepInput
from activities.clients.kube.cluster import Cluster
from activities.engine import projection
from activities.keystone import korc
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneproject.kind import KIND
from deploy.local.part import Stack
from tests.support.hooks import Call, Meddled, lost
from tests.support.programs import Product, alone
from tests.support.world import World, made, retried

WRITES = (
    "PUT keystoneprojects", "POST projects", "POST leases", "DELETE projects", "PATCH projects",
    "PATCH keystoneprojects/status",
)  # fmt: skip


async def one_of_everything(world: World, ref: OrderRef) -> None:
    assert await world.names() == [world.project_of(ref)]
    assert len(await world.name_claims()) == 1
    live = await world.live(ref)
    assert live["metadata"]["finalizers"] == [KIND.finalizer]
    assert live["status"]["projectID"] == world.keystone.id_of("Project", ref.name)
    assert [c["status"] for c in live["status"]["conditions"]] == ["True", "True"]
    assert world.keystone.names("Project") == [ref.name]


@pytest.mark.parametrize("which", WRITES)
async def test_lost_response_to_a_provisioning_write_creates_no_duplicate(api_stack: Stack, which: str) -> None:
    lines: list[Meddled] = []

    def through(cluster: Cluster) -> Meddled:
        lines.append(Meddled(cluster))
        return lines[0]

    await alone(api_stack)
    async with made(api_stack, through) as world:
        times = 0

        async def lose(call: Call) -> None:
            nonlocal times
            if str(call) == which and times == 0:
                times += 1
                raise lost(call)

        lines[0].after = lose
        await world.plane()
        ref = await world.order()
        async with world.korc.playing():
            for _ in range(6):
                admitted = await retried(world.orders.admit, ref)
                outcome = admitted.found
                if outcome is None:
                    inputs = StepInput(ref=ref, order=admitted.order, plane=admitted.plane)
                    outcome = await retried(world.steps.provision_project, inputs)
                try:
                    written = await world.report(ref, admitted, outcome)
                except Exception:
                    written = False  # the response was lost; the next reconciliation finds the write
                if written is None and outcome.verdicts[0].status:
                    break
            await world.probe_gone(ref)
        assert times == 1, "the write was never made, so nothing was tried"
        await one_of_everything(world, ref)


@pytest.mark.parametrize("has_receipt", [True, False], ids=["with a receipt", "with a lookup"])
async def test_teardown_completes_although_the_response_to_each_write_is_lost(
    api_stack: Stack, monkeypatch: pytest.MonkeyPatch, has_receipt: bool
) -> None:
    monkeypatch.setattr(projection, "LINGER_SECONDS", 1)
    if not has_receipt:
        monkeypatch.setattr(korc, "RECEIPT", "a message that K-ORC never writes")
    lines: list[Meddled] = []

    def through(cluster: Cluster) -> Meddled:
        lines.append(Meddled(cluster))
        return lines[0]

    await alone(api_stack)
    async with made(api_stack, through) as world:
        await world.plane()
        ref = await world.ready()
        dropped: set[str] = set()

        async def lose(call: Call) -> None:
            if call.writes and str(call) not in dropped:
                dropped.add(str(call))
                raise lost(call)

        lines[0].after = lose
        await world.delete(ref)
        async with world.korc.playing():
            while await world.find(ref) is not None:
                inputs = await world.removal(ref)
                losses = len(dropped)
                try:
                    removal = await retried(world.steps.remove_project, inputs)
                except ApplicationError:
                    assert len(dropped) > losses
                    continue  # the losses have used up the attempts, so the workflow runs the step again
                if not removal.remaining:
                    await retried(world.orders.release, inputs)
        deletion = {"PATCH projects", "DELETE projects", "DELETE leases", "PUT keystoneprojects"}
        lookup = {"POST projects", "POST domains", "DELETE domains"}
        assert dropped == (deletion if has_receipt else deletion | lookup)
        assert await world.names() == []
        assert await world.leases() == []
        assert world.keystone.names("Project") == []


async def test_worker_killed_between_project_creation_and_status_write_creates_no_duplicate(product: Product) -> None:
    world = product.world
    await world.plane()
    ref = await world.order()
    await world.korc.projects.there(world.probe_of(ref))
    assert (await world.live(ref))["metadata"]["finalizers"] == [KIND.finalizer]
    await world.korc.projects.absent(world.probe_of(ref))
    first = await world.korc.projects.there(world.project_of(ref), 30)
    await product.kill("worker")
    assert not (await world.live(ref)).get("status", {}).get("projectID")
    async with world.korc.playing():
        await product.start("worker")
        await product.reads(ref, reasons.PROVISIONED, 90)
        assert (await world.korc.projects.there(world.project_of(ref)))["metadata"]["uid"] == first["metadata"]["uid"]
        await one_of_everything(world, ref)
