"""`make bench ARGS=--round-trips`: the sequential round trips until an order is Ready, rotated and deleted.

It counts those to the API server, Temporal and Keystone, by every client. The counts are good to about three, unless
the machine is so overloaded that a step's wait times out. They ignore processor time, so they overstate a gain.
"""

import asyncio
import secrets
import statistics
import time
from bisect import bisect
from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.api.orders.requests import ROTATE
from activities.clients.kube.cluster import Object
from activities.kinds.registry import ORDER_KINDS
from deploy.local import processes, stack
from deploy.local.part import Stack
from tests.bench import against, production, trace
from tests.bench.desk import LABEL, NAMESPACE, PLANE, Desk, Snapshot, ready
from tests.bench.lockstep import Lockstep
from tests.bench.rounds import say
from tests.bench.services import ServiceDesk
from tests.bench.table import Row, printed
from tests.bench.teams import team_orders
from tests.support import audit, releases

Orders = dict[Kind, Object]
Counts = dict[str, list[int]]
CountPhase = Callable[[str, Callable[[], Awaitable[None]]], Awaitable[None]]

_PAUSE_SECONDS = 6
"""Between two phases, so that late signals have been handled, and Temporal does not delay a young workflow."""


def _order(kind: Kind, name: str, spec: Object) -> Orders:
    meta = {"name": name, "namespace": NAMESPACE, "labels": {LABEL: name}}
    return {kind: {"metadata": meta, "spec": {"controlPlaneRef": {"namespace": PLANE[0], "name": PLANE[1]}, **spec}}}


SCENARIOS: dict[str, Callable[[str], Orders]] = {
    "service": lambda name: _order(kinds.KEYSTONE_SERVICE, name, ServiceDesk.spec(name)),
    "team": lambda name: team_orders(name, name),
    "database": lambda name: _order(kinds.MARIADB_DATABASE, name, {"deletionPolicy": "Delete"}),
    "vhost": lambda name: _order(kinds.RABBITMQ_VHOST, name, {"deletionPolicy": "Delete"}),
}


async def count(instance: str, scenarios: Sequence[str], rounds: int, commit: str | None, is_traced: bool) -> str:
    """Returns the table of the medians, with a column for `commit` if there is one."""
    lockstep = Lockstep()
    theirs: Counts = {}
    async with production.conditions(instance, lockstep.hold):
        here = await stack.up(instance, [part.name for part in stack.chosen(None)], also=against.PROGRAMS)
        async with Desk(here) as desk:
            counter = _Counter(here, desk, lockstep, is_traced)
            ours = await counter.count(scenarios, rounds)
            if commit:
                with TemporaryDirectory() as folder:
                    await releases.extract(commit, Path(folder))
                    await against.switch_to(here, Path(folder))
                    theirs = await counter.count(scenarios, rounds)
    rows = [
        Row.counted(what, statistics.median(counts), baseline=statistics.median(theirs[what]) if theirs else None)
        for what, counts in ours.items()
    ]
    return printed(rows, columns=(commit or "", "checkout"))


class _Counter:
    def __init__(self, here: Stack, desk: Desk, lockstep: Lockstep, is_traced: bool) -> None:
        self._here = here
        self._desk = desk
        self._lockstep = lockstep
        self._log = audit.Audit(here) if is_traced else None

    async def count(self, scenarios: Sequence[str], rounds: int) -> Counts:
        counts: Counts = defaultdict(list)
        for scenario in scenarios:
            # The first round opens the connections and watches.
            await self._live(scenario, {})
            count = partial(self._count_phase, counts, scenario)
            for _ in range(rounds):
                # A rotation gets its own orders, because its second credential makes the deletion longer.
                await self._live(scenario, {"Ready": count, "deleted": count})
                await self._live(scenario, {"rotated": count})
        return counts

    async def _count_phase(
        self, counts: Counts, scenario: str, phase: str, work: Callable[[], Awaitable[None]]
    ) -> None:
        await asyncio.sleep(_PAUSE_SECONDS)
        mark, begun = self._log.mark() if self._log else 0, time.time()
        async with self._lockstep.running(each.pid for each in processes.marked(self._here.folder)) as ticks:
            await work()
        if self._log:
            print(*trace.requests_since(self._log, mark, begun, partial(bisect, ticks)), sep="\n", flush=True)
        say(f"{scenario}, until {phase}: {len(ticks)}")
        counts[f"{scenario}, until {phase}"].append(len(ticks))

    async def _live(self, scenario: str, counters: Mapping[str, CountPhase]) -> None:
        """Creates the scenario's orders and deletes them. Only a counted rotation runs, that of the last order."""
        name = f"r{secrets.token_hex(4)}"
        orders = SCENARIOS[scenario](name)
        cluster = self._desk.cluster
        live: Orders = {}

        async def create() -> None:
            for kind, body in orders.items():
                await cluster.create(kind, body)
            for kind, body in orders.items():
                live[kind] = await watched[kind].until(body["metadata"]["name"], ready)

        async def rotate() -> None:
            kind, order = list(live.items())[-1]
            read_credential = ORDER_KINDS[kind.kind].credential
            assert read_credential is not None
            old = read_credential(order["spec"], order["status"])
            request = {"metadata": {"annotations": {ROTATE: old.name(order["metadata"]["uid"])}}}
            await cluster.patch(kind, NAMESPACE, name, request)
            await watched[kind].until(
                name, lambda now: ready(now) and read_credential(now["spec"], now["status"]).generation > old.generation
            )

        async def delete() -> None:
            for kind, order in live.items():
                await cluster.delete(kind, NAMESPACE, order["metadata"]["name"], order["metadata"]["uid"])
                watched[kind].present[order["metadata"]["name"]] = order["metadata"]["uid"]
            for snapshot in watched.values():
                await snapshot.gone()

        async with AsyncExitStack() as exits:
            watched: dict[Kind, Snapshot] = {
                kind: await exits.enter_async_context(self._desk.orders(name, kind)) for kind in orders
            }
            for phase, work in {"Ready": create, "rotated": rotate, "deleted": delete}.items():
                if phase in counters:
                    await counters[phase](phase, work)
                elif phase != "rotated":
                    await work()
