"""Which Lease `run` takes, and that it stops before another process can take its own."""

import asyncio
import subprocess
import sys
import time
import uuid
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.text.times import micro_time
from tests import ROOT
from tests.support import clock
from tests.support.watcher.leases import Leases
from watcher.leader import NAME, Leader
from watcher.standalone import lease
from watcher.standalone.lease import SoleLeader
from worker.runtime.installation import EXTERNAL, RUN, Installation
from worker.runtime.startup import CannotStart
from worker.settings import LONGEST_STEP_SECONDS

SYSTEM = "c5c3-system"


@pytest.fixture(autouse=True)
def _on_a_workstation(monkeypatch):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)


def run(leases: Leases, name: str, *, take_over: bool = False) -> SoleLeader:
    return SoleLeader(leases.seen_by(name), SYSTEM, name, Installation(RUN), take_over=take_over)


def run_in_pod(leases: Leases, name: str) -> SoleLeader:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
        return run(leases, name)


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


@pytest.mark.parametrize("failure", [0, 403, 429, 500, 503, "hangs"])
@pytest.mark.parametrize("after", [0.1, 1.9])
@clock.virtual
async def test_pod_keeps_its_lease_through_45_seconds_without_the_api_server(failure, after) -> None:
    leases = Leases()
    first = run_in_pod(leases, "first")
    await acquire(first)
    keeping = asyncio.create_task(first.keep())
    await asyncio.sleep(after)
    leases.hangs = failure == "hangs"
    leases.status = failure
    leases.down.add("first")
    await asyncio.sleep(45)
    leases.down.clear()
    await asyncio.sleep(120)
    assert not keeping.done()
    await end(keeping)


@pytest.mark.parametrize(("start", "seconds"), [(run, 15), (run_in_pod, 90)])
@clock.virtual
async def test_lease_lasts_longer_in_a_pod_and_is_renewed_as_often(start, seconds) -> None:
    leases = Leases()
    first = start(leases, "first")
    await acquire(first)
    keeping = asyncio.create_task(first.keep())
    await asyncio.sleep(21)
    assert leases.lease["spec"]["leaseDurationSeconds"] == seconds
    assert leases.lease["metadata"]["resourceVersion"] == "11"
    await end(keeping)


@pytest.mark.parametrize("contender", ["workstation", "pod", "watcher"])
@pytest.mark.parametrize("hangs", [False, True])
@clock.virtual
async def test_pod_that_is_cut_off_stops_before_any_contender_takes_its_lease(contender, hangs) -> None:
    leases = Leases()
    first = run_in_pod(leases, "first")
    await acquire(first)
    keeping = asyncio.create_task(first.keep())
    if contender == "watcher":
        second, waiting = watcher(leases)
    else:
        second = run_in_pod(leases, "second") if contender == "pod" else run(leases, "second")
        waiting = asyncio.create_task(acquire(second))
    await asyncio.sleep(10)

    leases.hangs = hangs
    leases.down.add("first")
    assert "could not be renewed for 60 s" in await keeping
    await asyncio.sleep(LONGEST_STEP_SECONDS)
    assert not second.leading
    await asyncio.sleep(15)
    assert second.leading
    await end(waiting)


@clock.virtual
async def test_pod_waits_only_for_the_short_lease_of_a_crashed_workstation_process() -> None:
    leases = Leases()
    crashed = await acquire(run(leases, "first"))
    assert 15 < await acquire(run_in_pod(leases, "second")) - crashed < 17


@pytest.mark.parametrize(
    ("holders_uid", "uid", "waits"),
    [("one", "one", False), ("one", "two", True), ("one", "", True), ("", "one", True), ("", "", True)],
)
@clock.virtual
async def test_only_a_process_with_the_holders_pod_uid_takes_the_lease_at_once(holders_uid, uid, waits) -> None:
    """All these identities have the same host name."""
    leases = Leases()
    crashed = await acquire(run_in_pod(leases, lease.new_identity(holders_uid)))
    waited = await acquire(run_in_pod(leases, lease.new_identity(uid))) - crashed
    assert waited > 90 if waits else waited < 1
    assert leases.lease["spec"]["leaseTransitions"] == 2


def test_only_the_first_process_in_a_pod_gets_its_uid(monkeypatch) -> None:
    uid = str(uuid.uuid4())
    monkeypatch.setenv(lease.UID_VARIABLE, uid)
    assert [lease.claim_uid(), lease.claim_uid()] == [uid, ""]


def test_pod_uid_is_free_again_once_its_process_has_exited(monkeypatch) -> None:
    uid = str(uuid.uuid4())
    monkeypatch.setenv(lease.UID_VARIABLE, uid)
    script = "from watcher.standalone import lease; assert lease.claim_uid()"
    subprocess.run([sys.executable, "-c", script], cwd=ROOT, check=True)
    assert lease.claim_uid() == uid


@clock.virtual
async def test_successor_of_a_stopped_pod_starts_at_once_even_if_a_late_renewal_disturbs_the_release() -> None:
    leases = Leases()
    first = run_in_pod(leases, "first")
    stopped = await acquire(first)
    releasing = asyncio.create_task(first.release())
    await asyncio.sleep(0.0015)  # between its read and its write
    leases.write(leases.lease)
    await releasing
    assert await acquire(run_in_pod(leases, "second")) - stopped < 1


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
    assert Installation.from_lease(leases.lease) == Installation(RUN)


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
