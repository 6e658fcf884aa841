"""A late event of a released order restores no finalizer or child, and leaves no run open."""

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.orders.identity import CHANGED
from activities.api.steps.payloads import LifecycleState
from activities.kinds.keystoneproject import reasons
from tests.support.audit import Audit, writes
from tests.support.programs import Product
from tests.support.world import run

HOLD = "example.org/hold"


async def test_late_event_of_a_released_order_changes_nothing(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order(finalizers=(HOLD,))
        await product.reads(ref, reasons.PROVISIONED)
        await world.delete(ref)
        await product.closed(ref)
    audit = Audit(world.stack)
    # The watcher receives a MODIFIED with deletionTimestamp and without our finalizer.
    await world.annotate(ref, "example.org/late", "news")
    # Start a run anyway, as a second replica with stale events would.
    await product.client.start_workflow(
        "KeystoneProject", id=ref.workflow_id, task_queue="c5c3-orders", start_signal=CHANGED
    )
    await product.closed(ref)
    assert (await run(world.orders.admit, ref)).state is LifecycleState.DELETING
    assert (await world.live(ref))["metadata"]["finalizers"] == [HOLD]
    # Then the DELETED.
    await world.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"metadata": {"finalizers": None}})
    await product.gone(ref)
    await product.client.start_workflow(
        "KeystoneProject", id=ref.workflow_id, task_queue="c5c3-orders", start_signal=CHANGED
    )
    await product.closed(ref)
    assert writes(await audit.asked(world.plane_ns, world.order_ns)) == []
    assert await world.names() == []
    assert await world.leases() == []


async def test_order_recreated_under_the_same_name_gets_a_new_project(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order()
        first = (await product.reads(ref, reasons.PROVISIONED))["status"]["projectID"]
        await world.delete(ref)
        await product.gone(ref)
        again = await world.order()
        assert again.workflow_id == ref.workflow_id
        second = (await product.reads(again, reasons.PROVISIONED))["status"]["projectID"]
    assert first != second
    assert world.keystone.id_of("Project", again.name) == second
