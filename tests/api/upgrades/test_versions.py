"""Worker deployment versioning: a new current version takes over orders in any state."""

import asyncio

import pytest

from tests.support.upgrades.rollout import Rollout
from tests.support.upgrades.states import (
    all_come_out,
    all_move_to,
    in_every_state,
    one_is_in_a_step,
    touched,
)

pytestmark = pytest.mark.timeout(420)


@pytest.mark.prove
@pytest.mark.row("T06")
async def test_worker_version_gets_no_order_until_it_is_current_and_then_gets_all(rollout: Rollout) -> None:
    world = rollout.world
    await world.plane()
    first = await rollout.worker("1")
    await first.logs("receives no orders, because unversioned workers are current")
    early = await world.order("early")
    await asyncio.sleep(3)
    assert await world.conditions(early) == {}
    await rollout.make_current(first)
    async with world.korc.playing():
        await rollout.becomes_ready(early)
    orders = await in_every_state(rollout)

    second = await rollout.worker("2", later=True)
    await second.logs("receives no orders, because version 1 is current")
    await touched(rollout, early)
    assert set(await rollout.served_by(early)) == {"1"}
    await one_is_in_a_step(rollout, orders)
    await rollout.make_current(second)
    await rollout.leave(first)
    await all_come_out(rollout, orders)
    await all_move_to("2", rollout, early, *orders.living)

    await world.delete(late := orders.living[1])  # K-ORC is not running, so the teardown waits
    fresh = await world.order("fresh")
    async with world.korc.playing():
        await rollout.becomes_ready(fresh)
        await rollout.gone(late)
    assert await rollout.failures() == []


@pytest.mark.prove
@pytest.mark.row("T06")
async def test_ramping_splits_orders_between_versions_and_killing_the_old_one_loses_none(rollout: Rollout) -> None:
    world = rollout.world
    await world.plane()
    first = await rollout.worker("1")
    await rollout.make_current(first)
    old = await in_every_state(rollout)
    second = await rollout.worker("2", later=True)
    await second.logs("receives no orders")
    await rollout.ramp("2", 50)
    await second.logs("is ramping: it receives 50% of the orders", 60)
    async with world.korc.playing():
        new = [await world.order(f"new-{number}") for number in range(12)]
        await rollout.becomes_ready(*old.living, *new)
        await rollout.gone(old.dying)
    builds = {(await rollout.served_by(ref))[-1] for ref in new}
    assert builds == {"1", "2"}
    late = await world.order("late")
    await world.korc.projects.there(world.probe_of(late))
    await rollout.make_current(second)
    await first.kill()  # mid-step, if this worker serves `late`
    async with world.korc.playing():
        await rollout.becomes_ready(late)
        await all_move_to("2", rollout, *old.living, *new, late)
    assert await rollout.failures() == []


@pytest.mark.prove
@pytest.mark.row("T06")
async def test_runs_are_replaced_without_failing_after_an_upgrade_and_a_rollback(
    rollout: Rollout,
) -> None:
    world = rollout.world
    await world.plane()
    first = await rollout.worker("1")
    await rollout.make_current(first)
    orders = await in_every_state(rollout)
    second = await rollout.worker("2", later=True)
    await one_is_in_a_step(rollout, orders)
    await rollout.make_current(second)
    await rollout.leave(first)
    await all_come_out(rollout, orders)
    await all_move_to("2", rollout, *orders.living)
    third = await rollout.worker("1")
    await rollout.make_current(third)
    await rollout.leave(second)
    async with world.korc.playing():
        await all_move_to("1", rollout, *orders.living)
        await rollout.becomes_ready(*orders.living)
    assert await rollout.failures() == []


@pytest.mark.row("T06")
async def test_two_unversioned_releases_serve_side_by_side_in_a_rolling_update(rollout: Rollout) -> None:
    """Like a rolling update. A run may move between the releases, and is replaced each time."""
    world = rollout.world
    await world.plane()
    first = await rollout.worker()
    orders = await in_every_state(rollout)
    await rollout.worker(later=True)
    await one_is_in_a_step(rollout, orders)
    async with world.korc.playing():
        new = [await world.order(f"new-{number}") for number in range(8)]
        await rollout.becomes_ready(*new)
        await rollout.leave(first)
        await rollout.becomes_ready(*orders.living, *new, await world.order("late"))
        await rollout.gone(orders.dying)
        await all_move_to("later", rollout, *orders.living, *new)
    assert await rollout.failures() == []


@pytest.mark.row("T06")
async def test_orders_move_from_unversioned_workers_to_a_versioned_worker(rollout: Rollout) -> None:
    world = rollout.world
    await world.plane()
    first = await rollout.worker()
    orders = await in_every_state(rollout)
    second = await rollout.worker("2", later=True)
    await one_is_in_a_step(rollout, orders)
    await rollout.make_current(second)
    await rollout.leave(first)
    await all_come_out(rollout, orders)
    await all_move_to("2", rollout, *orders.living)
    assert await rollout.failures() == []
