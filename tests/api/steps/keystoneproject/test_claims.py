"""Of two orders for one project name exactly one gets it, regardless of timing.

K-ORC adopts by name, so the risk arises when both probes find nothing. The tests force every interleaving by blocking
one step at each of its writes in turn.
"""

import asyncio
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from activities.api.kubernetes.kinds import LEASE
from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import StepInput
from activities.clients.kube.clusters import Clusters
from activities.engine import projection
from activities.kinds.keystoneproject import manifests, reasons
from tests.support.hooks import Call, Meddled
from tests.support.runner import Runner
from tests.support.world import REGISTRATIONS, World, retried, run

pytestmark = [pytest.mark.real_server, pytest.mark.row("P14")]


@pytest.fixture(autouse=True)
def _short_lingering(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(projection, "LINGER_SECONDS", 0.05)


@pytest_asyncio.fixture
async def two(world: World) -> AsyncIterator[tuple[OrderRef, OrderRef]]:
    """Two orders whose names differ in spelling but are equal in Keystone. Both probes found nothing."""
    await world.plane()
    one, other = await world.order("first", "finance"), await world.order("second", "Fínance")
    for ref in (one, other):
        await world.reconcile(ref)
        await world.korc.projects.absent(world.probe_of(ref))
    yield one, other


class Killed(BaseException):
    """The worker dies here."""


async def decide(world: World, ref: OrderRef, inputs: StepInput, cluster: Meddled | None = None) -> str:
    projects = world.steps if cluster is None else Runner(Clusters(cluster, REGISTRATIONS))
    (verdict,) = (await retried(projects.provision_project, inputs)).verdicts
    return verdict.reason


async def made_by(world: World, *refs: OrderRef) -> list[OrderRef]:
    """The orders that have a managed Project."""
    names = await world.names()
    return [ref for ref in refs if world.project_of(ref) in names]


@pytest.mark.parametrize("at", range(4))
async def test_exactly_one_of_two_orders_gets_the_name_whichever_write_is_delayed(
    world: World, two: tuple[OrderRef, OrderRef], at: int
) -> None:
    slow, quick = two
    reached, go, written = asyncio.Event(), asyncio.Event(), 0
    meddled = Meddled(world.clusters.management)

    async def hold(call: Call) -> None:
        nonlocal written
        if call.writes:
            if written == at:
                reached.set()
                await go.wait()
            written += 1

    meddled.before = hold
    tasks = {ref: await world.inputs(ref) for ref in two}
    slowly = asyncio.create_task(decide(world, slow, tasks[slow], meddled))
    done = asyncio.create_task(reached.wait())
    await asyncio.wait([slowly, done], return_when=asyncio.FIRST_COMPLETED)
    assert reached.is_set() or at == 3, "the step makes fewer writes than this test thinks"
    done.cancel()
    fast = await decide(world, quick, tasks[quick])
    go.set()
    reasons_ = {slow: await slowly, quick: fast}
    (winner,) = await made_by(world, slow, quick)
    (loser,) = {slow, quick} - {winner}
    assert reasons_[winner] == reasons.WAITING
    assert reasons_[loser] == reasons.COLLISION
    assert winner == (quick if at == 0 else slow)
    (lease,) = await world.name_claims()
    assert lease["spec"]["holderIdentity"] == winner.workflow_id
    assert "c5c3-claim-" in lease["metadata"]["name"]


async def test_exactly_one_of_two_simultaneous_orders_gets_the_name(world: World) -> None:
    await world.plane()
    for turn in range(8):
        refs = [await world.order(f"order-{turn}-{side}", f"name-{turn}") for side in "ab"]
        tasks = {}
        for ref in refs:
            await world.reconcile(ref)
            await world.korc.projects.absent(world.probe_of(ref))
            tasks[ref] = await world.inputs(ref)
        found = await asyncio.gather(*(decide(world, ref, tasks[ref]) for ref in refs))
        assert sorted(found) == sorted([reasons.COLLISION, reasons.WAITING]), turn
        assert len(await made_by(world, *refs)) == 1


async def test_loser_of_a_claim_waits_idle_and_gets_the_name_once_the_winner_is_deleted(
    world: World, two: tuple[OrderRef, OrderRef]
) -> None:
    winner, loser = two
    for ref in two:
        await world.reconcile(ref)
    assert await world.reason(loser) == reasons.COLLISION
    message = (await world.conditions(loser))["ProjectReady"]["message"]
    assert "c5c3-claim-" in message
    before = [each["metadata"]["resourceVersion"] for each in await world.children()]
    inputs = await world.inputs(loser)
    (verdict,) = (await retried(world.steps.provision_project, inputs)).verdicts
    assert (await world.steps.check(inputs)).outcome.verdicts == (verdict,)
    assert (await world.steps.check(inputs)).due is False
    assert [each["metadata"]["resourceVersion"] for each in await world.children()] == before
    await world.delete(winner)
    await world.torn_down(winner)  # before K-ORC could create its project
    await world.removed(winner)
    assert await world.name_claims() == []
    assert (await world.steps.check(await world.inputs(loser))).due
    await world.korc.projects.let_go(world.project_of(winner))
    await world.reconcile(loser)
    assert await made_by(world, winner, loser) == [loser]
    (lease,) = await world.name_claims()
    assert lease["spec"]["holderIdentity"] == loser.workflow_id


async def test_names_that_differ_only_in_case_or_accents_share_one_claim(world: World) -> None:
    await world.plane()
    refs = [
        await world.order(f"order-{index}", name)
        for index, name in enumerate(("Straße", "STRAßE", "Strasse", "straßé", "straß"))
    ]
    for ref in refs:
        await world.reconcile(ref)
        await world.korc.projects.absent(world.probe_of(ref))
        await world.reconcile(ref)
    assert await made_by(world, *refs) == [refs[0], refs[2], refs[4]]


async def test_claim_without_a_holder_is_a_collision_that_names_the_lease(world: World) -> None:
    await world.plane()
    ref = await world.order()
    await world.reconcile(ref)
    await world.korc.projects.absent(world.probe_of(ref))
    inputs = await world.inputs(ref)
    assert inputs.plane is not None
    lease = manifests.claim(inputs.plane, ref.name)
    await world.admin.create(LEASE, {"metadata": {"name": lease, "namespace": world.plane_ns}, "spec": {}})
    await world.reconcile(ref)
    found = (await world.conditions(ref))["ProjectReady"]
    assert found["reason"] == reasons.COLLISION
    assert f"{world.plane_ns}/{lease}" in found["message"]
    assert await made_by(world, ref) == []


async def test_order_reuses_its_claim_after_a_crash_before_the_project_was_created(world: World) -> None:
    """The second attempt finds its own claim and goes on."""
    await world.plane()
    ref = await world.order()
    await world.reconcile(ref)
    await world.korc.projects.absent(world.probe_of(ref))
    meddled = Meddled(world.clusters.management)

    async def die(call: Call) -> None:
        if call.plural == "projects" and call.method == "PATCH":
            raise Killed

    meddled.before = die
    with pytest.raises(Killed):
        await run(Runner(Clusters(meddled, REGISTRATIONS)).provision_project, await world.inputs(ref))
    assert len(await world.name_claims()) == 1
    async with world.korc.playing():
        await world.reconcile_until(ref, reasons.PROVISIONED)
    assert len(await world.name_claims()) == 1
