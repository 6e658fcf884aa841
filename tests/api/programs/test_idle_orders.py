"""An unchanged order causes no requests or history. An event storm coalesces into few reconciliations."""

from __future__ import annotations

import asyncio
import time

import pytest

from tests.support.audit import Audit
from tests.support.programs import Product
from tests.support.world import until
from workflows.api.kinds import KORC_PROJECT
from workflows.keystoneproject import reasons


@pytest.mark.row("S22")
async def test_a_minute_alone_costs_no_request_and_no_event(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order()
        await product.reads(ref, reasons.PROVISIONED)
    events = await product.quiet(ref, still=5)
    version = (await world.live(ref))["metadata"]["resourceVersion"]
    audit, began = Audit(world.stack), time.time()
    await asyncio.sleep(60)
    asked = await audit.asked(world.plane_ns, world.order_ns)
    assert [each for each in asked if each.at >= began] == []  # an earlier watch is logged when it ends
    assert await product.events(ref) == events
    assert await product.pending(ref) == []
    assert (await world.live(ref))["metadata"]["resourceVersion"] == version


@pytest.mark.row("S22")
async def test_our_own_status_write_starts_no_reconciliation(product: Product) -> None:
    world = product.world
    await world.plane()
    ref = await world.order()
    await product.reads(ref, reasons.PROBING)
    await product.quiet(ref, still=3)
    before = await product.passes(ref)
    # One event causes one reconciliation. Its status write causes none.
    await world.korc.waits_for(world.probe_of(ref), "Domain/cp-domain-default")

    async def says() -> bool:
        return "cp-domain-default" in str((await world.conditions(ref))["ProjectReady"]["message"])

    await until(says)
    await product.quiet(ref, still=3)
    # K-ORC writes finalizer and conditions separately, so there are up to two events.
    assert await product.passes(ref) - before <= 2


@pytest.mark.row("S22")
async def test_a_storm_of_labels_on_the_child_folds_into_few_passes(product: Product) -> None:
    world = product.world
    await world.plane()
    async with world.korc.playing():
        ref = await world.order()
        await product.reads(ref, reasons.PROVISIONED)
    await product.quiet(ref, still=3)
    before, events = await product.passes(ref), await product.events(ref)
    name = world.project_of(ref)
    few = asyncio.Semaphore(4)  # more at once only make the API server retry among themselves

    async def touch(number: int) -> None:
        labels = {"metadata": {"labels": {"example.org/touched": str(number)}}}
        async with few:
            await world.admin.patch(KORC_PROJECT, world.plane_ns, name, labels)

    begun = asyncio.get_running_loop().time()
    await asyncio.gather(*(touch(number) for number in range(200)))
    took = asyncio.get_running_loop().time() - begun
    after = await product.quiet(ref, still=3)
    passes = await product.passes(ref) - before
    print(f"200 touches in {took:.1f} s: {passes} passes, {after - events} events")
    # A foreign label on a healthy child is irrelevant to a Ready order, so zero reconciliations is valid too.
    assert passes <= 5 * took + 2
    assert passes <= 40
    assert await product.reads(ref, reasons.PROVISIONED)


async def test_when_only_a_message_changes_time_stands_still(product: Product) -> None:
    world = product.world
    await world.plane()
    ref = await world.order()
    await world.korc.waits_for(world.probe_of(ref), "Domain/first")
    await product.reads(ref, reasons.PROBING)

    async def said(word: str) -> dict[str, str]:
        async def holds() -> bool:
            return word in str((await world.conditions(ref))["ProjectReady"]["message"])

        await until(holds)
        return (await world.conditions(ref))["ProjectReady"]

    first = await said("Domain/first")
    await asyncio.sleep(1.1)
    await world.korc.waits_for(world.probe_of(ref), "Domain/second")
    second = await said("Domain/second")
    assert second["lastTransitionTime"] == first["lastTransitionTime"]
