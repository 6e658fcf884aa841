"""One of two replicas leads; the other takes over when it dies, when it gives up, and when it is cut off."""

import asyncio

from tests.support import clock
from tests.support.waiting import until
from tests.support.watcher.leases import Leases
from watcher.leader import Leader
from worker.runtime.installation import Installation


class Replica:
    def __init__(self, leases: Leases, name: str) -> None:
        self.leader = Leader(leases.seen_by(name), "c5c3-system", name, duration=0.6, renew=0.1)
        self.leading = False
        self.terms = 0
        self.inputs = asyncio.ensure_future(self.leader.run(self._lead))

    async def _lead(self) -> None:
        self.leading = True
        self.terms += 1
        try:
            await asyncio.sleep(3600)
        finally:
            self.leading = False

    async def die(self) -> None:
        """As kill -9 would: nothing is released."""
        self.inputs.cancel()
        await asyncio.wait([self.inputs])


@clock.virtual
async def test_exactly_one_of_two_replicas_leads_and_keeps_leading() -> None:
    leases = Leases()
    one, two = Replica(leases, "one"), Replica(leases, "two")
    await until(lambda: one.leading or two.leading)
    for _ in range(100):
        assert one.leading != two.leading
        await asyncio.sleep(0.01)
    assert one.terms + two.terms == 1
    await one.die()
    await two.die()


@clock.virtual
async def test_standby_takes_over_from_a_dead_leader_only_after_the_lease_expires() -> None:
    leases = Leases()
    one = Replica(leases, "one")
    await until(lambda: one.leading)
    two = Replica(leases, "two")
    await asyncio.sleep(0.3)
    await one.die()
    await asyncio.sleep(0.3)
    assert not two.leading
    await until(lambda: two.leading, seconds=2)
    assert leases.lease
    assert leases.lease["spec"]["leaseTransitions"] == 2
    await two.die()


@clock.virtual
async def test_standby_takes_over_at_once_after_a_release() -> None:
    leases = Leases()
    one = Replica(leases, "one")
    await until(lambda: one.leading)
    two = Replica(leases, "two")
    await one.die()
    await one.leader.release()
    await until(lambda: two.leading, seconds=0.3)
    await two.die()


@clock.virtual
async def test_leader_that_cannot_renew_stops_before_the_standby_takes_over() -> None:
    leases = Leases()
    one = Replica(leases, "one")
    await until(lambda: one.leading)
    two = Replica(leases, "two")
    await asyncio.sleep(0.2)
    leases.down = {"one"}
    await until(lambda: not one.leading, seconds=2)
    assert not two.leading
    await until(lambda: two.leading, seconds=2)
    leases.down = set()
    await asyncio.sleep(0.5)
    assert two.leading
    assert not one.leading, "a standby again"
    assert not one.inputs.done()
    await one.die()
    await two.die()


@clock.virtual
async def test_leader_keeps_the_lease_through_a_short_outage() -> None:
    leases = Leases()
    one = Replica(leases, "one")
    await until(lambda: one.leading)
    leases.down = {"one"}
    await asyncio.sleep(0.2)
    leases.down = set()
    await asyncio.sleep(0.8)
    assert one.leading
    assert one.terms == 1
    await one.die()


@clock.virtual
async def test_exception_in_the_leaders_work_is_propagated() -> None:
    leases = Leases()
    leader = Leader(leases.seen_by("one"), "c5c3-system", "one", duration=0.6, renew=0.1)

    async def fail() -> None:
        raise KeyError("a defect")

    try:
        await asyncio.wait_for(leader.run(fail), 2)
    except KeyError:
        return
    raise AssertionError("the failure was swallowed")


@clock.virtual
async def test_the_leader_reads_its_lease_only_after_a_foreign_write() -> None:
    leases = Leases()
    one = Replica(leases, "one")
    for reads in (1, 2):
        await until(lambda n=reads: leases.lease and int(leases.lease["metadata"]["resourceVersion"]) > 4 * n)
        assert leases.reads == reads
        assert leases.lease
        leases.write(leases.lease)
    await one.die()


@clock.virtual
async def test_leader_keeps_leading_while_the_api_server_answers_429() -> None:
    leases = Leases()
    one = Replica(leases, "one")
    await until(lambda: one.leading)
    leases.down, leases.status = {"one"}, 429
    await asyncio.sleep(0.8)
    assert one.leading
    await one.die()


@clock.virtual
async def test_lease_lists_the_silent_clusters_until_they_recover() -> None:
    leases, silent = Leases(), ["edge-1", "edge-2"]
    replica = Replica(leases, "a")
    replica.leader.silent_clusters = lambda: silent
    await until(lambda: leases.lease and Installation.from_lease(leases.lease).silent_clusters == "edge-1,edge-2")
    silent.clear()
    await until(lambda: Installation.from_lease(leases.lease) == Installation())
    replica.inputs.cancel()
