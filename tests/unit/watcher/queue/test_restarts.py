"""The pace at which stuck runs are restarted, and the end of `run` beside a Temporal that hangs."""

import asyncio
import time
from itertools import pairwise
from types import SimpleNamespace
from unittest import mock

import pytest

from activities.api.orders.identity import OrderRef
from tests.support import clock
from tests.support.registry import REGISTRY
from tests.support.watcher.objects import Recorder, ref
from watcher.index.orders import OrderIndex
from watcher.periodic.recovery import STUCK_SECONDS, StrandedRuns, StuckRuns
from watcher.queue.signals import SignalNotAccepted
from watcher.standalone.server import SILENT_SECONDS, wait_until_unresponsive


async def restarts_within(seconds, stuck):
    signaller, restarts = Recorder(), []
    signaller.stuck = stuck
    runs = StuckRuns(signaller, OrderIndex(REGISTRY), lambda each: restarts.append((time.monotonic(), each)))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(runs.run(), seconds)
    return restarts


@clock.virtual
async def test_run_that_gets_stuck_again_and_again_is_restarted_with_growing_pauses():
    restarts = await restarts_within(3 * 3600, [ref("team-a", "broken")])
    minutes = [round((later - earlier) / 60) for (earlier, _), (later, _) in pairwise(restarts)]
    assert minutes == [1, 2, 4, 8, 16, 30, 30, 30, 30]


@clock.virtual
async def test_ten_runs_are_restarted_in_a_second_and_revoke_goes_first():
    revoke_request = OrderRef.parse("Lockout:openstack/lockout")
    orders = [ref("team-a", f"order-{number}") for number in range(100)]
    restarts = await restarts_within(STUCK_SECONDS + 1.95, [*orders, revoke_request])
    assert [each for _, each in restarts] == [revoke_request, *orders[:19]]


@pytest.mark.parametrize("moved", [False, True])
@clock.virtual
async def test_run_that_cannot_be_terminated_blocks_no_other_and_is_tried_again(moved):
    orders = [ref("team-a", f"order-{number}") for number in range(30)]
    remaining, tried, restarted = list(orders), [], []

    async def terminate(each):
        tried.append(each)
        if each == tried[0]:
            raise SignalNotAccepted("Temporal returned INTERNAL", affects_all=True)
        remaining.remove(each)
        return "a cause"

    listed = mock.AsyncMock(side_effect=lambda: list(remaining))
    signaller = SimpleNamespace(
        stuck_runs=listed, stranded_runs=listed, end_stuck_run=terminate, end_stranded_run=terminate
    )
    index = mock.MagicMock(**{"__contains__.return_value": True, "is_ready.return_value": True})
    if moved:
        runs = StrandedRuns(signaller, index, SimpleNamespace(enqueue=restarted.extend))
    else:
        runs = StuckRuns(signaller, index, restarted.append)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(runs.run(), 40)
    assert set(restarted) == set(orders) - {tried[0]}
    assert tried.index(tried[0], 1) == len(orders)


class Server:
    hangs = False

    async def count_workflows(self, query):
        await asyncio.sleep(3600 if self.hangs else 0)


@clock.virtual
async def test_run_command_ends_only_after_two_minutes_in_which_its_temporal_has_not_answered():
    server = Server()
    watching = asyncio.create_task(wait_until_unresponsive(server))
    for hangs, seconds in ((False, 600), (True, SILENT_SECONDS - 30), (False, 60), (True, SILENT_SECONDS - 10)):
        server.hangs = hangs
        await asyncio.sleep(seconds)
        assert not watching.done()
    await asyncio.sleep(30)
    assert watching.result() == "Temporal has not responded for 120 s"
