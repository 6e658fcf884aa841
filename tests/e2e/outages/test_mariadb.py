"""Databases while MariaDB is down."""

import asyncio

import pytest

from tests.support.stack.stage import condition, unique, until

pytestmark = pytest.mark.timeout(900)


async def test_new_order_and_deletion_wait_for_mariadb_and_go_on_by_themselves(real_stack, ground):
    stays, leaves, new = (ground.database(unique(stem), policy="Delete") for stem in ("stays", "leaves", "new"))
    await asyncio.gather(stays.place(), leaves.place())
    await asyncio.gather(stays.is_ready(), leaves.is_ready())
    kept, revoked = await stays.delivered(), await leaves.delivered()

    async with real_stack.without("mariadb"):
        await asyncio.gather(new.place(), leaves.delete())
        waiting = await until(new.live, lambda live: "connection refused" in str(live["status"]))
        held = await until(
            leaves.live, lambda live: "Deletion waits for OpenBao" in condition(live, "Ready")["message"]
        )
        assert "MariaDB" in condition(held, "Ready")["message"]
        assert condition(waiting, "Ready")["status"] == condition(held, "Ready")["status"] == "False"
        assert await new.secret() is None

    await asyncio.gather(new.is_ready(120), leaves.gone(120))
    assert await new.logs_in(await new.delivered())
    assert await stays.logs_in(kept)
    assert not await leaves.logs_in(revoked)
    await leaves.left_nothing()
