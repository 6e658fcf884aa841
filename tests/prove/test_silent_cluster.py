"""Orders on a target cluster that does not answer do not hold up the management cluster. `-s` shows the figures."""

import asyncio
import os
import statistics
import time
from collections.abc import Callable

import psutil
import pytest

from deploy.local import kube, processes
from tests.prove.conftest import ORDERS
from tests.support.stack.stage import Order, Stage, until

pytestmark = pytest.mark.timeout(1800)


async def test_new_orders_are_served_while_a_target_cluster_does_not_respond(
    real_stack: Stage, place: Callable[..., Order]
) -> None:
    async def to_ready(delay: float) -> float:
        await asyncio.sleep(delay)
        began = time.monotonic()
        order = await place("new").place()
        await until(order.live, kube.condition("Ready"), pause=0.03)
        return time.monotonic() - began

    async def sample(when: str, count: int) -> None:
        """Places an order every three seconds, whether or not the previous one is Ready."""
        took = await asyncio.gather(*(to_ready(3 * number) for number in range(count)))
        each = " ".join(f"{seconds:.2f}" for seconds in took)
        print(f"\n{when}: median {statistics.median(took):.2f} s, load {os.getloadavg()[0]:.1f}; {each}")

    remote = [await place("remote", cluster="target").place() for _ in range(ORDERS)]
    for order in remote:
        await order.is_ready(300)
    await asyncio.sleep(10)
    await sample("cluster answers", 10)

    note = processes.running(real_stack.stack, "target")
    assert note is not None
    server = psutil.Process(note.pid)
    server.suspend()  # connections are accepted and never answered
    try:
        for order in remote:
            await order.handle.signal("resync")
        await sample("cluster silent", 30)
    finally:
        server.resume()
    # The worker tries a silent cluster every ten seconds.
    await until(lambda: remote[0].handle.execute_update("resync_now"), lambda answer: answer["ready"], 60)
    for order in remote:
        assert (await order.handle.execute_update("resync_now"))["ready"]
        await order.delete()
    for order in remote:
        await order.gone()
