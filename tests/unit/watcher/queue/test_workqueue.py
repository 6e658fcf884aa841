"""The work queue signals promptly, coalesces, limits, and keeps a signal until Temporal accepts it."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from tests.support import clock
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.objects import Recorder, plane, ref
from watcher.index.orders import OrderIndex
from watcher.queue.signals import SignalNotAccepted
from watcher.queue.workqueue import RateLimits, WorkQueue

DOWN = SignalNotAccepted("Temporal returned UNAVAILABLE", affects_all=True)


class Tower:
    def __init__(self, rates: RateLimits) -> None:
        self.signaller = Recorder()
        self.index = OrderIndex(REGISTRY)
        assigning = plane()
        assigning["spec"]["namespaceAssignments"].append({"namespace": "team-b"})
        self.index.record_plane(("openstack", "cp"), assigning)
        self.queue = WorkQueue(self.signaller, self.index, rates)
        self.inputs = asyncio.ensure_future(self.queue.run())


@pytest.fixture
@asynccontextmanager
async def tower(request: pytest.FixtureRequest) -> AsyncIterator[Tower]:
    tower = Tower(getattr(request, "param", RateLimits(first_pause=0.05, longest_pause=0.2)))
    yield tower
    tower.inputs.cancel()
    await asyncio.wait([tower.inputs])
    assert tower.inputs.cancelled()


@pytest.mark.row("T13")
@clock.virtual
async def test_first_event_signals_at_once_and_a_storm_is_coalesced(tower: Tower) -> None:
    began = time.monotonic()
    tower.queue.enqueue([ref()])
    await until(lambda: tower.signaller.signals)
    assert tower.signaller.signals[0][0] == began
    end = began + 0.9
    while time.monotonic() < end:
        tower.queue.enqueue([ref()])
        await asyncio.sleep(0.001)
    await until(lambda: not tower.queue.pending)
    times = [at for at, _, _ in tower.signaller.signals]
    assert [at - began for at in times] == pytest.approx([0, 0.2, 0.4, 0.6, 0.8, 1.0]), "five a second"
    assert times[-1] >= end - 0.01, "the last news is never folded into a ring that had already gone"


@pytest.mark.parametrize("tower", [RateLimits(min_interval=0.05, child_min_interval=0.4)], indirect=True)
@clock.virtual
async def test_child_events_are_coalesced_longer_and_do_not_delay_other_events(tower: Tower) -> None:
    began = time.monotonic()
    tower.queue.enqueue([ref()], from_child=True)
    await until(lambda: len(tower.signaller.signals) == 1)
    assert tower.signaller.signals[0][0] == began, "nobody was rung before: at once"
    tower.queue.enqueue([ref()], from_child=True)
    await asyncio.sleep(0.1)
    tower.queue.enqueue([ref()], from_child=True)
    await until(lambda: len(tower.signaller.signals) == 2)
    assert tower.signaller.signals[1][0] - began == pytest.approx(0.4)
    tower.queue.enqueue([ref()], from_child=True)
    tower.queue.enqueue([ref()])
    await until(lambda: len(tower.signaller.signals) == 3)
    assert tower.signaller.signals[2][0] - tower.signaller.signals[1][0] == pytest.approx(0.05)
    await asyncio.sleep(0.5)
    assert len(tower.signaller.signals) == 3, "one ring stands for both"
    assert not tower.queue.pending


@pytest.mark.parametrize("tower", [RateLimits(min_interval=0.05, child_min_interval=0.3)], indirect=True)
@clock.virtual
async def test_events_that_matter_only_to_unready_orders_are_dropped_if_the_order_becomes_ready(tower: Tower) -> None:
    tower.queue.enqueue([ref(), ref("slow"), ref("both")])
    await until(lambda: len(tower.signaller.signals) == 3)
    tower.queue.enqueue([ref(), ref("slow"), ref("both")], from_child=True, irrelevant_when_ready=True)
    tower.queue.enqueue([ref("both")], from_child=True)
    for name, is_ready in (("reporting", True), ("slow", False), ("both", True)):
        tower.index.put(ref(name), ("openstack", "cp"), ready=is_ready)
    await until(lambda: not tower.queue.pending)
    assert [signalled for _, signalled, _ in tower.signaller.signals[3:]] == [ref("slow"), ref("both")]


@pytest.mark.parametrize("tower", [RateLimits(min_interval=0.05, child_min_interval=0.3)], indirect=True)
@clock.virtual
async def test_pending_child_event_is_dropped_if_the_child_recovers_and_the_order_is_ready(tower: Tower) -> None:
    tower.queue.enqueue([ref(), ref("slow")])
    await until(lambda: len(tower.signaller.signals) == 2)
    for name in ("reporting", "slow"):
        tower.index.put(ref(name), ("openstack", "cp"), ready=True)
        tower.queue.enqueue([ref(name)], from_child=True, origin=name)
    tower.queue.enqueue([ref()], from_child=True, irrelevant_when_ready=True, origin="reporting")
    await until(lambda: not tower.queue.pending)
    assert [signalled for _, signalled, _ in tower.signaller.signals[2:]] == [ref("slow")]


@pytest.mark.parametrize(
    "tower", [RateLimits(min_interval=0.05, child_min_interval=0.05, max_child_delay=2.0)], indirect=True
)
@clock.virtual
async def test_child_events_wait_until_their_order_has_a_current_status(tower: Tower) -> None:
    """The running reconciliation already watches the children. A signal would force a second one."""
    plane, began = ("openstack", "cp"), time.monotonic()
    names = ("reporting", "waits", "silent", "edited")
    for name in names:
        tower.index.put(ref(name), plane, unreported=True)
    tower.queue.enqueue(map(ref, names), from_child=True, irrelevant_when_ready=True)
    tower.queue.enqueue([ref("edited")])
    await until(lambda: tower.signaller.signalled == [ref("edited")])
    assert tower.signaller.signals[0][0] == began, "what people write does not wait"
    await asyncio.sleep(0.5)
    assert len(tower.signaller.signalled) == 1
    tower.index.put(ref(), plane, ready=True)
    tower.index.put(ref("waits"), plane)
    await until(lambda: len(tower.signaller.signalled) == 2)
    assert tower.signaller.signalled[1] == ref("waits")
    await until(lambda: not tower.queue.pending)
    assert tower.signaller.signalled[2:] == [ref("silent")], "nobody waits for ever"
    assert time.monotonic() - began > 2


@pytest.mark.parametrize("tower", [RateLimits(first_pause=0.1, longest_pause=0.1)], indirect=True)
@clock.virtual
async def test_event_that_arrives_while_temporal_refuses_a_droppable_signal_is_still_signalled(tower: Tower) -> None:
    tower.signaller.refusing, tower.signaller.slow = DOWN, 0.2
    tower.queue.enqueue([ref()], from_child=True, irrelevant_when_ready=True)
    await until(lambda: tower.signaller.tries == 1)
    tower.queue.enqueue([ref()])
    tower.index.put(ref(), ("openstack", "cp"), ready=True)
    await asyncio.sleep(0.3)
    tower.signaller.refusing = None
    await until(lambda: not tower.queue.pending)
    assert tower.signaller.signalled == [ref()]


@pytest.mark.row("T13")
@clock.virtual
async def test_a_signal_that_temporal_refused_is_kept_and_tried_again(tower: Tower) -> None:
    tower.signaller.refusing = DOWN
    tower.queue.enqueue([ref(), ref("other")])
    await asyncio.sleep(0.7)
    assert tower.signaller.signals == []
    assert tower.queue.pending == 2
    assert tower.queue.oldest > 0.5
    assert tower.signaller.tries == 2 * 4, "at 0, 0.2, 0.4 and 0.6 s"
    tower.signaller.refusing = None
    await until(lambda: not tower.queue.pending)
    assert sorted(tower.signaller.signalled, key=str) == [ref("other"), ref()]
    assert tower.queue.oldest == 0


@pytest.mark.parametrize("tower", [RateLimits(first_pause=60, longest_pause=60)], indirect=True)
@clock.virtual
async def test_all_pending_signals_are_retried_at_once_when_temporal_is_back(tower: Tower) -> None:
    tower.signaller.refusing = DOWN
    tower.queue.enqueue([ref(f"o{n}") for n in range(20)])
    await until(lambda: tower.signaller.tries == 20)
    tower.signaller.refusing = None
    tower.queue.enqueue([ref("fresh")])
    await until(lambda: len(tower.signaller.signals) == 21)


@pytest.mark.parametrize("tower", [RateLimits(first_pause=0.2, longest_pause=0.2)], indirect=True)
@clock.virtual
async def test_order_that_temporal_refuses_is_retried_with_backoff_and_delays_no_other(tower: Tower) -> None:
    tower.signaller.poison = ref("poison")
    for n in range(30):
        tower.queue.enqueue([ref("poison"), ref(f"o{n}")])
        await asyncio.sleep(0.01)
    await until(lambda: len(tower.signaller.signals) == 30)
    assert tower.signaller.tries - 30 == 2, "at 0 and 0.2 s"
    assert tower.queue.pending == 1


@pytest.mark.parametrize("tower", [RateLimits(first_pause=0.1, longest_pause=10)], indirect=True)
@pytest.mark.parametrize("affects_all", [True, False])
@clock.virtual
async def test_single_refused_order_keeps_backing_off_and_does_not_count_as_an_outage(
    tower: Tower, affects_all: bool
) -> None:
    """Temporal's database fails for one workflow id as if Temporal were down. Other signals are still accepted."""
    tower.signaller.poison = ref("poison")
    tower.signaller.poisoned = SignalNotAccepted("Temporal returned UNAVAILABLE", affects_all=affects_all)
    tower.queue.enqueue([ref("poison")])
    for n in range(100):
        tower.queue.enqueue([ref(f"o{n}")])
        await asyncio.sleep(0.02)
    await until(lambda: len(tower.signaller.signals) == 100)
    assert tower.signaller.tries - 100 <= 7, "at 0, 0.1, 0.2, 0.4, 0.8, 1.6 s, or half of that, and once more at once"
    assert tower.queue.pending == 1
    assert tower.queue.oldest == 0


@pytest.mark.parametrize("tower", [RateLimits(per_second=40, concurrency=4)], indirect=True)
@pytest.mark.row("T13")
@clock.virtual
async def test_signals_respect_the_rate_and_concurrency_limits(tower: Tower) -> None:
    tower.signaller.slow = 0.02
    began = time.monotonic()
    tower.queue.enqueue([ref(f"o{n}") for n in range(100)])
    await until(lambda: len(tower.signaller.signals) == 100, every=0.005)
    took = time.monotonic() - began
    assert took == pytest.approx(1.5, abs=0.05), "40 at once, 60 at 40 a second"
    assert tower.signaller.most_at_once <= 4
    assert len(set(tower.signaller.signalled)) == 100


@clock.virtual
async def test_event_during_a_signal_in_flight_causes_another_signal(tower: Tower) -> None:
    tower.signaller.slow = 0.3
    tower.queue.enqueue([ref()])
    await until(lambda: tower.signaller.tries == 1)
    tower.queue.enqueue([ref()])
    await until(lambda: len(tower.signaller.signals) == 2)
    assert tower.signaller.most_at_once == 1, "never two at once for one order"


@clock.virtual
async def test_run_is_started_only_for_an_order_that_exists(tower: Tower) -> None:
    tower.index.put(ref(), ("openstack", "cp"))
    tower.queue.enqueue([ref(), ref("gone")])
    await until(lambda: len(tower.signaller.signals) == 2)
    assert tower.signaller.started(ref())
    assert not tower.signaller.started(ref("gone"))


@pytest.mark.parametrize("tower", [RateLimits(cold_start_per_second=20)], indirect=True)
@clock.virtual
async def test_cold_start_signals_unconverged_orders_first_and_throttles_the_rest(tower: Tower) -> None:
    began = time.monotonic()
    tower.queue.add_to_backlog([ref(f"bad{n}") for n in range(15)], [ref(f"good{n}") for n in range(10)])
    await asyncio.sleep(0.02)
    tower.queue.enqueue([ref("news")])
    await until(lambda: len(tower.signaller.signals) == 26)
    assert time.monotonic() - began >= 0.45, "ten at twenty a second"
    names = [found.name for found in tower.signaller.signalled]
    assert names.index("news") < names.index("good0")
    assert max(names.index(f"bad{n}") for n in range(15)) < names.index("good0")
    assert tower.queue.backlog == 0


@pytest.mark.parametrize("tower", [RateLimits(cold_start_per_second=20)], indirect=True)
@clock.virtual
async def test_cold_start_signal_is_not_cancelled_by_irrelevant_events(tower: Tower) -> None:
    """The irrelevant event's object may be healthy, but changes made while no watcher ran are unknown."""
    orders = [ref(f"o{n}") for n in range(4)]
    for each in orders:
        tower.index.put(each, ("openstack", "cp"), ready=True)
    tower.queue.add_to_backlog([], orders)
    tower.queue.enqueue([orders[2]], from_child=True, irrelevant_when_ready=True)
    tower.queue.enqueue([orders[3]], from_child=True, irrelevant_when_ready=True, origin="its Project")
    await until(lambda: not tower.queue.backlog and not tower.queue.pending)
    assert sorted(tower.signaller.signalled, key=lambda each: each.name) == orders


@pytest.mark.parametrize("tower", [RateLimits(cold_start_per_second=5)], indirect=True)
@clock.virtual
async def test_event_for_an_order_in_the_backlog_causes_only_one_signal(tower: Tower) -> None:
    tower.queue.add_to_backlog([], [ref(f"o{n}") for n in range(3)])
    tower.queue.enqueue([ref("o2")])
    await until(lambda: not tower.queue.backlog and not tower.queue.pending)
    assert sorted(found.name for found in tower.signaller.signalled) == ["o0", "o1", "o2"]


@pytest.mark.parametrize("cold", [False, True])
@pytest.mark.parametrize(("namespace", "cluster"), [("team-b", ""), ("team-a", "edge-1"), ("unassigned", "")])
@clock.virtual
async def test_signals_alternate_between_tenants(tower: Tower, cold: bool, namespace: str, cluster: str) -> None:
    many, other = (
        [ref(f"o{n}") for n in range(500)],
        ref("other").model_copy(update={"namespace": namespace, "cluster": cluster}),
    )
    for each in many:
        tower.index.put(each, ("openstack", "cp"))
    tower.index.put(other, ("openstack", "cp"))
    if cold:
        tower.queue.add_to_backlog([*many, other], [])
    else:
        tower.queue.enqueue([*many, other])
    await until(lambda: len(tower.signaller.signals) >= 3)
    assert tower.signaller.signalled[:3] == [many[0], other, many[1]]


@pytest.mark.parametrize(
    ("namespace", "plane_name", "cluster"),
    [("team-b", "missing-{}", ""), ("flood", "missing-{}", ""), ("flood-{}", "cp", "edge-1")],
)
@clock.virtual
async def test_names_that_a_tenant_chooses_give_it_no_further_turns(
    tower: Tower, namespace: str, plane_name: str, cluster: str
) -> None:
    flood = [ref(f"o{n}", namespace.format(n), cluster) for n in range(600)]
    for n, each in enumerate(flood):
        tower.index.put(each, ("openstack", plane_name.format(n)))
    tower.index.put(ref("bystander"), ("openstack", "cp"))
    tower.queue.enqueue([*flood, ref("bystander")])
    await until(lambda: len(tower.signaller.signals) >= 2)
    assert tower.signaller.signalled[:2] == [flood[0], ref("bystander")]
    assert {tower.index.tenant(each) for each in flood} == {"(unassigned)@edge-1" if cluster else "(unassigned)"}


@pytest.mark.parametrize("cold", [False, True])
@clock.virtual
async def test_deletions_and_due_rotations_go_first_only_among_their_tenants_orders(tower: Tower, cold: bool) -> None:
    new, deleted, other = ref("new"), ref("deleted"), ref("other", "team-b")
    due = new.model_copy(update={"kind": "KeystoneUser"})
    for each, found in (
        (new, {"metadata": {}}),
        (deleted, {"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}),
        (due, {"metadata": {}, "status": {"nextPasswordRotation": "2020-01-01T00:00:00Z"}}),
        (other, {"metadata": {}}),
    ):
        tower.index.put(each, ("openstack", "cp"))
        tower.index.statistics.put(each, found)
    tower.queue.add_to_backlog([new, deleted, other], [due]) if cold else tower.queue.enqueue(
        [new, due, deleted, other]
    )
    await until(lambda: len(tower.signaller.signals) == 4)
    assert tower.signaller.signalled == [due, other, deleted, new]


@pytest.mark.parametrize("tower", [RateLimits(cold_start_per_second=40)], indirect=True)
@clock.virtual
async def test_cold_start_pauses_while_workers_have_a_backlog(tower: Tower) -> None:
    tower.signaller.queued = 100
    tower.queue.add_to_backlog([], [ref(f"o{n}") for n in range(60)])
    await asyncio.sleep(2)
    assert tower.queue.backlog
    tower.signaller.queued = 0
    await until(lambda: not tower.queue.backlog)
