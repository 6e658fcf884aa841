"""Which Lease `run` takes, and that it stops before another process can take its own."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest

from tests.support import clock
from tests.support.watcher.leases import Leases
from watcher.leader import NAME, Leader
from watcher.standalone import lease
from watcher.standalone.lease import SoleLeader
from worker.runtime.installation import EXTERNAL, RUN, Installation
from worker.runtime.startup import CannotStart
from worker.settings import LONGEST_STEP_SECONDS
from workflows.reconcile.times import micro_time

SYSTEM = "c5c3-system"


def run(leases: Leases, name: str, *, take_over: bool = False) -> SoleLeader:
    return SoleLeader(leases.seen_by(name), SYSTEM, name, Installation(RUN), take_over=take_over)


async def acquire(leader: SoleLeader) -> float:
    await leader.acquire(lambda _: None)
    return time.monotonic()


async def keep(leader: SoleLeader) -> tuple[str, float]:
    return await leader.keep(), time.monotonic()


def watcher(leases: Leases) -> tuple[Leader, asyncio.Task[None]]:
    leader = Leader(leases.seen_by("watcher"), SYSTEM, "watcher", Installation(EXTERNAL, "temporal.example:7233"))
    return leader, asyncio.create_task(leader.run(lambda: asyncio.sleep(3600)))


async def end(task: asyncio.Task) -> None:
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task


@pytest.mark.parametrize("status", [0, 429])
@clock.virtual
async def test_run_command_that_cannot_renew_its_lease_stops_before_the_next_one_starts(status: int) -> None:
    leases = Leases()
    first = run(leases, "first")
    await acquire(first)
    keeping = asyncio.create_task(keep(first))
    second = asyncio.create_task(acquire(run(leases, "second")))
    await asyncio.sleep(120)
    assert not keeping.done()
    assert not second.done()

    leases.status = status
    leases.down.add("first")
    cause, stopped = await keeping
    assert "could not be renewed" in cause
    assert await second > stopped + 4


@clock.virtual
async def test_deleted_lease_is_not_taken_from_its_running_holder() -> None:
    leases = Leases()
    first = run(leases, "first")
    await acquire(first)
    keeping = asyncio.create_task(first.keep())
    second = asyncio.create_task(acquire(run(leases, "second")))
    await asyncio.sleep(10.5)
    leases.lease = None
    await asyncio.sleep(60)
    assert not keeping.done()
    assert not second.done()
    await end(keeping)
    await second


@pytest.mark.parametrize("holder", ["other", ""])
@clock.virtual
async def test_run_command_stops_once_its_lease_has_had_another_holder(holder: str) -> None:
    leases = Leases()
    first = run(leases, "first")
    await acquire(first)
    leases.write({**leases.lease, "spec": {"holderIdentity": holder, "leaseTransitions": 2}})
    assert "was taken by" in await first.keep()


@pytest.mark.parametrize("state", ["renewed", "expired", "released"])
@clock.virtual
async def test_run_command_takes_a_watchers_lease_only_with_the_take_over_flag_and_once_it_is_free(state: str) -> None:
    leases = Leases()
    leader, leading = watcher(leases)
    await asyncio.sleep(1)
    if state != "renewed":
        await end(leading)
        await asyncio.sleep(60)
    if state == "released":
        await leader.release()
    with pytest.raises(CannotStart, match=r"the Temporal server at temporal\.example:7233.*--take-over"):
        await acquire(run(leases, "run"))

    successor = run(leases, "run", take_over=True)
    taking = asyncio.create_task(acquire(successor))
    await asyncio.sleep(60)
    assert taking.done() == (state != "renewed")
    await end(leading)
    await taking
    assert Installation.of(leases.lease) == Installation(RUN)


@pytest.mark.parametrize("after_a_run", [False, True])
@clock.virtual
async def test_run_command_refuses_to_start_on_a_lease_left_by_an_earlier_release(after_a_run: bool) -> None:
    leases = Leases()
    metadata = {"name": NAME, "namespace": SYSTEM}
    if after_a_run:
        await acquire(run(leases, "first"))
        metadata = leases.lease["metadata"]  # an earlier release keeps the annotations
    leases.write({"metadata": metadata, "spec": {"holderIdentity": "", "leaseTransitions": 2}})
    with pytest.raises(CannotStart, match="an external Temporal"):
        await acquire(run(leases, "second"))


@clock.virtual
async def test_watcher_waits_for_the_run_commands_lease_and_then_keeps_that_command_from_starting() -> None:
    leases = Leases()
    first = run(leases, "first")
    await acquire(first)
    keeping = asyncio.create_task(first.keep())
    leader, leading = watcher(leases)
    await asyncio.sleep(60)
    assert not leader.leading

    await end(keeping)
    await first.release()
    await asyncio.sleep(5)
    assert leader.leading
    with pytest.raises(CannotStart):
        await acquire(run(leases, "again"))
    await end(leading)


@clock.virtual
async def test_missing_lease_permission_fails_the_start_instead_of_waiting() -> None:
    leases = Leases()
    leases.status = 403
    leases.down.add("run")
    with pytest.raises(CannotStart, match="needs get, create and update"):
        await acquire(run(leases, "run"))


@pytest.mark.parametrize(("age", "seconds"), [(0, LONGEST_STEP_SECONDS), (10, LONGEST_STEP_SECONDS - 10), (600, 0)])
@clock.virtual
async def test_run_command_waits_for_the_last_steps_of_the_installation_that_it_replaces(
    age, seconds, monkeypatch
) -> None:
    monkeypatch.setattr(lease, "datetime", datetime)  # the virtual one
    leases = Leases()
    renewed = micro_time(datetime.now(UTC) - timedelta(seconds=age))
    spec = {"holderIdentity": "", "leaseTransitions": 2, "renewTime": renewed}
    leases.write({"metadata": {"name": NAME, "namespace": SYSTEM}, "spec": spec})
    successor = run(leases, "run", take_over=True)
    await acquire(successor)
    assert successor.seconds_until_alone() == pytest.approx(seconds, abs=1)


@pytest.mark.parametrize("reachable", [True, False])
@clock.virtual
async def test_run_command_renews_its_lease_on_waking_from_sleep_and_stops_if_it_cannot(reachable, monkeypatch) -> None:
    leases = Leases()
    first = run(leases, "first")
    await acquire(first)
    monkeypatch.setattr(lease, "seconds_asleep", lambda: 0)
    keeping = asyncio.create_task(first.keep())
    await asyncio.sleep(0.1)
    before = leases.lease["metadata"]["resourceVersion"]
    if not reachable:
        leases.down.add("first")

    monkeypatch.setattr(lease, "seconds_asleep", lambda: 3600)
    await asyncio.sleep(0.5)

    assert keeping.done() != reachable
    assert (leases.lease["metadata"]["resourceVersion"] != before) == reachable
    await end(keeping)
