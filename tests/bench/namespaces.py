"""`python -m tests.bench.namespaces`: what a served plane with 2,000 namespaces costs, against one with three.

Both sizes alternate on the real stack within one run. Afterwards as many namespaces may register services, so that the
plane writes a store in each. External Secrets and cert-manager do not run. The instance is removed at the end.
"""

import argparse
import asyncio
import json
import secrets
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from temporalio.client import Client

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, NAMESPACE, SECRET_STORE
from activities.api.planes.controlplane import MOST_NAMESPACES
from activities.api.planes.openbao import MISSING_STORES, TENANT_STORE
from activities.clients.kube.cluster import Object
from deploy.local import stack
from deploy.local.part import Stack
from deploy.local.parts import external_plane
from deploy.local.parts.operator import SYSTEM
from tests.bench import history
from tests.bench.__main__ import PARTS
from tests.bench.desk import LABEL, PATIENCE, Desk, Snapshot, eventually, ready, reference
from tests.bench.usage import Usage
from tests.support import audit

PLANE = (external_plane.NAMESPACE, external_plane.NAME)
PLANE_WORKFLOW = reference(external_plane.NAME, external_plane.NAMESPACE, CONTROL_PLANE.kind).workflow_id
BUSY = "team-ext"
"""The namespace of the new orders, and of those that no edit concerns."""
EDITED = "team-b"
"""The namespace whose entry is added. It has one frozen order."""
FEW = 3
BYSTANDERS = 10
ORDERS = 5
"""New orders in each round, one at a time."""
_PROCESSORS = {"worker": "worker", "watcher": "watcher", "temporal": "Temporal", "management": "API server"}

Figures = dict[str, float]


class Bench:
    """One run on one instance."""

    def __init__(self, here: Stack, desk: Desk, client: Client) -> None:
        self.here = here
        self.desk = desk
        self.client = client
        self.log = audit.Audit(here)
        self.batch = f"n{secrets.token_hex(3)}"
        self._placed = 0

    async def begin(self) -> None:
        await self.assign([BUSY])
        await self.desk.order(f"{self.batch}-frozen", self.batch, namespace=EDITED, plane=PLANE)
        await asyncio.gather(*(self.place() for _ in range(BYSTANDERS)))

    async def place(self) -> str:
        """Orders a project and waits until it is Ready. Returns its workflow id."""
        self._placed += 1
        name = f"{self.batch}-{self._placed}"
        async with Snapshot(self.desk.cluster, KEYSTONE_PROJECT, BUSY, {LABEL: name}).open() as orders:
            await self.desk.order(name, name, namespace=BUSY, plane=PLANE)
            await orders.until(name, ready)
        return reference(name, BUSY).workflow_id

    async def assign(self, namespaces: Sequence[str]) -> None:
        entries = [{"namespace": each, "allowedRoles": ["member", "reader", "creator"]} for each in namespaces]
        await self.edit({"namespaceAssignments": entries})

    async def edit(self, spec: Object) -> None:
        """Waits until the plane is Ready at the new generation, and has all its stores."""
        async with Snapshot(self.desk.cluster, CONTROL_PLANE, PLANE[0], {}).open() as planes:
            edited = await self.desk.cluster.patch(CONTROL_PLANE, *PLANE, {"spec": spec})
            generation = edited["metadata"]["generation"]
            if not _settled(edited):
                await planes.until(PLANE[1], lambda now: now["metadata"]["generation"] == generation and _settled(now))

    async def quiet(self) -> None:
        """Waits until the product has sent no request for two seconds."""

        async def is_quiet() -> bool:
            mark = self.log.mark()
            await asyncio.sleep(2)
            return not self._sent(mark)

        await eventually(is_quiet, PATIENCE, every=0)

    async def round(self, size: int) -> Figures:
        # The measured entries are the last ones, so that a search of the list has its full cost.
        namespaces = [*tenants(size - 2), BUSY]
        await self.assign(namespaces)
        await self.quiet()
        figures: Figures = {}
        async with self.measured("a new order", figures, count=ORDERS):
            placed = [await self.place() for _ in range(ORDERS)]
        sizes = await history.event_sizes(self.client, placed[-1])
        figures["a new order: bytes of its history"] = sum(sizes)
        figures["a new order: bytes of its largest event"] = max(sizes)
        return figures | await self.add_entry(namespaces)

    async def add_entry(self, namespaces: Sequence[str]) -> Figures:
        figures: Figures = {}
        mark = self.log.mark()
        before = len(await history.event_sizes(self.client, PLANE_WORKFLOW))
        async with self.measured("one more entry", figures):
            await self.assign([*namespaces, EDITED])
        reads = [each for each in self._sent(mark) if each.verb == "get" and each.resource == KEYSTONE_PROJECT.plural]
        own = {each.name for each in reads if each.namespace == EDITED}
        others = {each.name for each in reads if each.namespace != EDITED}
        figures["one more entry: its own orders woken"] = len(own)
        figures["one more entry: other orders woken"] = len(others)
        sizes = (await history.event_sizes(self.client, PLANE_WORKFLOW))[before:]
        figures["one more entry: bytes added to the plane's history"] = sum(sizes)
        figures["one more entry: bytes of the largest event there"] = max(sizes)
        return figures

    async def stores(self, size: int) -> Figures:
        """Lets this many namespaces register services, and then measures an edit again."""
        namespaces = tenants(size)
        there = {each["metadata"]["name"] for each in (await self.desk.cluster.list(NAMESPACE))["items"]}
        for name in set(namespaces) - there:
            await self.desk.cluster.create(NAMESPACE, {"metadata": {"name": name}})
        await self.assign([BUSY])
        figures: Figures = {}
        async with self.measured("the stores", figures):
            await self.edit({"korc": {"serviceRegistrations": {"allowedNamespaces": namespaces}}})
        stores = await self.desk.cluster.list(SECRET_STORE, name=TENANT_STORE, metadata_only=True)
        missing = set(namespaces) - {each["metadata"]["namespace"] for each in stores["items"]}
        figures["the stores: missing"] = len(missing)
        return figures | await self.add_entry([BUSY])

    @asynccontextmanager
    async def measured(self, what: str, figures: Figures, count: int = 1) -> AsyncIterator[None]:
        """The time of the block. Requests and processor time count until the product is quiet."""
        mark = self.log.mark()
        async with Usage(self.here, tuple(_PROCESSORS)) as usage:
            began = time.perf_counter()
            yield
            figures[f"{what}: seconds until Ready"] = (time.perf_counter() - began) / count
            await self.quiet()
        figures[f"{what}: requests"] = len(self._sent(mark)) / count
        for part, name in _PROCESSORS.items():
            figures[f"{what}: processor ms, {name}"] = 1000 * usage.cpu(part) / count
        for part in ("worker", "watcher"):
            figures[f"{what}: peak MiB, {part}"] = usage.mebibytes(part)

    def _sent(self, mark: int) -> list[audit.Request]:
        """The operator's requests, without watches and leader election."""
        sent = self.log.since(mark, audit.OPERATOR)
        return [each for each in sent if each.verb != "watch" and each.namespace != SYSTEM]


def tenants(count: int) -> list[str]:
    return [f"tenant-{number:04}" for number in range(count)]


def _settled(plane: Object) -> bool:
    return ready(plane) and MISSING_STORES not in json.dumps(plane["status"])


def _table(title: str, few: Sequence[Figures], many: Sequence[Figures], size: int) -> str:
    lines = [f"{title:56}{FEW:>9}{size:>9}{'ratio':>8}"]
    for what in few[0]:
        small = statistics.median(each[what] for each in few)
        large = statistics.median(each[what] for each in many)
        ratio = f"{large / small:.2f}" if small else ""
        lines.append(f"  {what:54}{round(small, 2):>9g}{round(large, 2):>9g}{ratio:>8}")
    return "\n".join(lines)


async def measure(instance: str, size: int, rounds: int, *, stores: bool) -> list[Figures]:
    """Prints the tables, and returns the figures of all rounds."""
    here = await stack.up(instance, [*PARTS, "external-plane"])
    found = defaultdict[int, list[Figures]](list)
    async with Desk(here) as desk:
        bench = Bench(here, desk, await history.connect(here))
        await bench.begin()
        await bench.add_entry([BUSY])  # the frozen order gets its project now, so that all rounds are alike
        for number in range(rounds):
            for each in (size, FEW) if number % 2 else (FEW, size):
                found[each].append(await bench.round(each))
        if rounds:
            print(_table(f"namespaceAssignments, median of {rounds}", found[FEW], found[size], size), flush=True)
        if stores:
            for each in (FEW, size):
                found[each].append(await bench.stores(each))
            print(_table("allowedNamespaces", found[FEW][-1:], found[size][-1:], size))
    return [*found[FEW], *found[size]]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.namespaces", description=__doc__)
    parser.add_argument("--size", type=int, default=MOST_NAMESPACES, help=f"the larger size ({MOST_NAMESPACES})")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of each size (3)")
    parser.add_argument("--no-stores", action="store_true", help="leave allowedNamespaces out, which takes two minutes")
    parser.add_argument("--instance", default="namespaces", metavar="NAME")
    parser.add_argument("--keep", action="store_true", help="leave the instance up")
    args = parser.parse_args()
    if not FEW < args.size <= MOST_NAMESPACES:
        parser.error(f"--size must be above {FEW} and at most {MOST_NAMESPACES}")
    try:
        rounds = asyncio.run(measure(args.instance, args.size, args.rounds, stores=not args.no_stores))
    finally:
        if not args.keep:
            asyncio.run(stack.down(args.instance, forget=True))
    faults = ("one more entry: other orders woken", "the stores: missing")
    return 2 if any(figures.get(fault) for figures in rounds for fault in faults) else 0


if __name__ == "__main__":
    sys.exit(main())
