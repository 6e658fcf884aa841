"""An order whose name fits no label reports a reason, has no hot loop or child, and can be deleted."""

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.orders.identity import OrderRef
from activities.kinds.keystoneproject import reasons
from tests.support.audit import Audit, writes
from tests.support.no_admission_rules import an_order, without_rules
from tests.support.programs import Product
from tests.support.waiting import until
from tests.support.world import TARGET
from watcher.queue.signals import LONGEST_ID


@pytest.mark.row("P10")
async def test_overlong_name_that_passed_admission_reports_an_error_and_is_deleted_at_once(product: Product) -> None:
    world = product.world
    await world.plane()
    audit = Audit(world.stack)
    async with without_rules(world):
        longest = LONGEST_ID - len(f"KeystoneProject:{world.order_ns}/@{TARGET}")  # Temporal stores no longer id
        for name in ("x" * 64, "with.dots.".ljust(longest, "y")):
            await world.target.create(KEYSTONE_PROJECT, an_order(world, name))
            ref = OrderRef(kind="KeystoneProject", cluster=TARGET, namespace=world.order_ns, name=name)
            live = await product.reads(ref, reasons.ERROR)
            assert "63" in live["status"]["conditions"][0]["message"]
            assert not live["metadata"].get("finalizers")
            assert (await product.resync(ref))["nextLookSeconds"] is None, "it is not polled"
            await world.delete(ref)
            await product.gone(ref)
            await product.closed(ref)
    assert writes(await audit.asked(world.plane_ns)) == []


async def test_longest_name_works_and_gives_different_children_on_two_clusters(product: Product) -> None:
    world = product.world
    await world.plane()
    name = "a." + "x" * 61
    async with world.korc.playing():
        here, there = await world.order(name, "here"), await world.order(name, "there", cluster=TARGET)
        for ref in (here, there):
            await product.reads(ref, reasons.PROVISIONED)
        wanted = sorted([world.project_of(here), world.project_of(there)])

        async def alone() -> bool:  # the probes are on their way out
            return await world.names() == wanted

        await until(alone)
    names = await world.names()
    assert len(set(names)) == 2
    assert all(len(each) <= 253 for each in names)
