"""Orders in every state that an upgrade can meet, and their expected outcomes."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass

from temporalio.service import RPCError

from activities.api.orders.identity import CHANGED, OrderRef
from activities.kinds.keystoneproject import reasons
from tests.support.upgrades.rollout import Rollout
from tests.support.waiting import reconciled, until


@dataclass
class Orders:
    """Orders that must become Ready, and one that must disappear."""

    living: list[OrderRef]
    dying: OrderRef


async def in_every_state(rollout: Rollout) -> Orders:
    """Creates a Ready order, a waiting order and a waiting teardown. K-ORC then stops responding."""
    world = rollout.world
    async with world.korc.playing():
        ready, dying = await world.order("ready"), await world.order("dying")
        await rollout.becomes_ready(ready, dying)
        await rollout.quiet(ready)
    waiting = await world.order("waiting")
    await rollout.reads(waiting, reasons.PROBING)
    await world.delete(dying)

    async def said() -> bool:
        return "Deletion waits" in (await world.conditions(dying))["Ready"]["message"]

    await until(said)
    return Orders([ready, waiting], dying)


async def one_is_in_a_step(rollout: Rollout, orders: Orders) -> None:
    """Adds an order whose step waits several seconds for K-ORC."""
    world = rollout.world
    stepping = await world.order("stepping")
    await world.korc.projects.there(world.probe_of(stepping))
    assert await world.conditions(stepping) == {}
    orders.living.append(stepping)


async def all_come_out(rollout: Rollout, orders: Orders) -> None:
    async with rollout.world.korc.playing():
        await rollout.becomes_ready(*orders.living)
        await rollout.gone(orders.dying)
        await rollout.closed(orders.dying)


async def touched(rollout: Rollout, *refs: OrderRef) -> None:
    """Triggers a full reconciliation of each order."""
    await asyncio.gather(*(reconciled(rollout.client.get_workflow_handle(ref.workflow_id)) for ref in refs))


async def all_move_to(build: str, rollout: Rollout, *refs: OrderRef) -> None:
    """Signals the orders, and waits until each has a run that only this build has served."""
    for ref in refs:
        with suppress(RPCError):  # the run is being replaced
            await signalling(rollout, ref)

    async def moved() -> bool:
        return all([set(await rollout.served_by(ref)) == {build} for ref in refs])

    await until(moved, seconds=90)
    await touched(rollout, *refs)


async def signalling(rollout: Rollout, *refs: OrderRef) -> None:
    for ref in refs:
        await rollout.client.get_workflow_handle(ref.workflow_id).signal(CHANGED)
