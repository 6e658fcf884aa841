"""An order can be deleted even if its plane is not ready or just deleted, or its namespace is terminating."""

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT
from activities.api.steps import poll_intervals
from activities.clients.kube.cluster import Object
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneproject.kind import KIND
from tests.support.audit import Audit
from tests.support.programs import Product
from tests.support.waiting import until
from tests.support.world import NAMESPACE


async def test_deletion_waits_for_the_children_while_the_admin_credential_is_not_ready(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order()
        await product.reads(ref, reasons.PROVISIONED)

        async def alone() -> bool:  # the probe has been let go
            return await world.names() == [world.project_of(ref)]

        await until(alone)
    await world.credential(False)
    await product.reads(ref, "WaitingForAdminCredential")
    await world.delete(ref)

    async def deleting() -> bool:
        await world.answer_proofs()
        return "deletionTimestamp" in (await world.korc.projects.there(world.project_of(ref)))["metadata"]

    async def said() -> bool:
        await world.answer_proofs()
        return "Deletion waits" in (await world.conditions(ref))["Ready"]["message"]

    await until(deleting)
    await until(said)  # once the step stops waiting for K-ORC
    live = await world.live(ref)
    assert live["metadata"]["finalizers"] == [KIND.finalizer]
    ready = (await world.conditions(ref))["Ready"]
    assert world.project_of(ref) in ready["message"]
    await world.korc.projects.let_go(world.project_of(ref))

    async def find() -> Object | None:
        await world.answer_proofs()
        return await world.find(ref)

    await until(find, lambda live: live is None)
    await product.closed(ref)


async def test_order_that_has_only_ever_waited_for_the_admin_credential_can_be_deleted(product: Product) -> None:
    world = product.world
    await world.plane(credential=False)
    ref = await world.order()
    await product.reads(ref, "WaitingForAdminCredential")
    await world.delete(ref)
    await product.gone(ref)
    await product.closed(ref)


async def test_order_deleted_together_with_its_plane_deletes_its_children_and_is_released(
    product: Product,
) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order()
        await product.reads(ref, reasons.PROVISIONED)
    await world.delete_plane()
    await world.delete(ref)
    await product.gone(ref)
    await product.closed(ref)
    for child in await world.children():
        assert "deletionTimestamp" in child["metadata"]


async def test_deleting_a_namespace_tears_down_its_orders(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        refs = [await world.order(f"order-{number}") for number in range(3)]
        for ref in refs:
            await product.reads(ref, reasons.PROVISIONED)
        await world.admin._request("DELETE", NAMESPACE, None, world.order_ns)
        for ref in refs:
            await product.gone(ref, 240)
            await product.closed(ref)

        async def gone() -> bool:
            return await world.admin.get(NAMESPACE, None, world.order_ns) is None

        await until(gone)
    assert world.keystone.names("Project") == []
    assert await world.names() == []


async def test_terminating_plane_namespace_causes_neither_children_nor_a_retry_loop(product: Product) -> None:
    """Foreign finalizers keep the plane's namespace terminating, so it accepts no new objects."""
    world = product.world
    await world.plane()
    hold = {"metadata": {"finalizers": ["example.org/hold"]}}
    await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", hold)
    spec = {
        "cloudCredentialsRef": {"secretName": "theirs", "cloudName": "admin"},
        "managementPolicy": "unmanaged",
        "import": {"filter": {"name": "theirs"}},
    }
    await world.child("theirs", {**hold, "spec": spec})
    await world.admin._request("DELETE", NAMESPACE, None, world.plane_ns)

    async def refuses() -> bool:
        found = await world.admin.get(NAMESPACE, None, world.plane_ns)
        return found is not None and found["status"]["phase"] == "Terminating"

    await until(refuses)
    audit = Audit(world.stack)
    ref = await world.order()
    live = await product.reads(ref, reasons.ERROR)
    message = live["status"]["conditions"][0]["message"]
    assert "terminated" in message
    assert (await product.resync(ref))["nextLookSeconds"] >= poll_intervals.FIRST_PAUSE
    asked = await audit.asked(world.plane_ns)
    creates = [one for one in asked if one.verb in ("create", "patch")]
    assert {one.code for one in creates} == {403}
    failed_steps = (await product.history(ref)).count("activity_task_failed_event_attributes")
    assert len(creates) <= failed_steps + 1, "a step does not retry a refused request"
    assert await world.names() == ["theirs"]
    await world.delete(ref)
    await product.gone(ref)
    await product.closed(ref)
    await world.admin.patch(KORC_PROJECT, world.plane_ns, "theirs", {"metadata": {"finalizers": None}})
    await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", {"metadata": {"finalizers": None}})
