"""Releasing an order removes only our finalizer, even with concurrent writers."""

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.kube.clusters import Clusters
from activities.engine.activities import OrderActivities
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneproject.kind import KIND
from tests.support.audit import Audit, naming, writes
from tests.support.hooks import Call, Meddled
from tests.support.programs import Product
from tests.support.runner import Runner
from tests.support.world import REGISTRATIONS, World, run

pytestmark = pytest.mark.row("S18")

HOLD = "example.org/audit-hold"


async def test_release_keeps_a_label_written_concurrently_and_foreign_finalizers(world: World) -> None:
    await world.plane()
    ref = await world.order(finalizers=(HOLD, KIND.finalizer, "example.org/second"))
    await world.delete(ref)
    task = await world.removal(ref)
    meddled = Meddled(world.clusters.management)
    clusters = Clusters(meddled, REGISTRATIONS)
    orders = OrderActivities(clusters, Runner(clusters))
    wrote = 0

    async def write(call: Call) -> None:
        nonlocal wrote
        if call.writes:
            wrote += 1
            body = {"metadata": {"labels": {"example.org/note": "theirs"}}}
            if wrote == 1:
                await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, body)

    meddled.before = write
    with pytest.raises(ApplicationError) as caught:
        await run(orders.release, task)
    assert not caught.value.non_retryable
    await run(orders.release, task)
    meta = (await world.live(ref))["metadata"]
    assert meta["finalizers"] == [HOLD, "example.org/second"]
    assert meta["labels"] == {"example.org/note": "theirs"}
    assert wrote == 2


async def test_teardown_is_not_repeated_while_a_foreign_finalizer_keeps_the_order(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order(finalizers=(HOLD,))
        live = await product.reads(ref, reasons.PROVISIONED)
        assert live["metadata"]["finalizers"] == [HOLD, KIND.finalizer]
        await world.delete(ref)
        await product.closed(ref)
    assert (await world.live(ref))["metadata"]["finalizers"] == [HOLD]
    assert await world.names() == []
    audit = Audit(world.stack)
    for label in ("a", "b"):
        body = {"metadata": {"labels": {"example.org/note": label}}}
        await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, body)
    await product.watcher_caught_up()
    assert not await product.is_open(ref)
    assert writes(naming(await audit.asked(world.plane_ns, world.order_ns), (), ref.name)) == []
