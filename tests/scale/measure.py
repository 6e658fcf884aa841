"""The measurements at one size: a cold start, new orders, and an edit of a plane."""

import asyncio
import re
import signal
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from functools import partial
from pathlib import Path
from statistics import median

import psutil

from activities.api.kubernetes.kinds import (
    KEYSTONE_PROJECT,
    KEYSTONE_SERVICE,
    KORC_ENDPOINT,
    MARIADB_DATABASE,
    SECRET,
    Kind,
)
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from activities.kinds.keystoneservice.manifests import prefix
from deploy.local import kube, processes, stack
from deploy.local.part import Stack
from tests.scale.report import Figure
from tests.scale.site import FIRST, LONE, PATIENCE, PLANES, SECOND, Site, specs
from tests.support.audit import writes
from tests.support.stack.stage import until

_PRODUCT = ("worker", "watcher", "temporal")
_PARTS = (*_PRODUCT, "management", "etcd", "openbao")
_PROJECT = KEYSTONE_PROJECT.kind
_MOVED = "https://moved.example.com"


async def measure(site: Site, size: int, rounds: int, checks: int | None = None) -> AsyncIterator[Figure]:
    """Grows the site while the watcher is down, and measures. The worker keeps running through all sizes.

    checks  end the cold start once the changed orders are reconciled and this many orders are checked
    """
    await stack.stop_part(site.stack, "watcher")
    yield Figure("seeding, s", await _seconds(site.grow(size), time.monotonic()))
    async with site.simulators.running():
        for figures in (
            _cold_start(site, size, checks),
            _new_orders(site, size, rounds),
            _plane_edit(site, size, rounds),
        ):
            async for figure in figures:
                yield figure
    yield Figure("worker, peak MiB", peak_mebibytes(site.stack, "worker"), limit=600)


def peak_mebibytes(here: Stack, part: str) -> int:
    """The kernel's high-water mark of resident memory, which misses no peak between samples."""
    return (
        int(re.findall(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{process_of(here, part).pid}/status").read_text())[0]) >> 10
    )


def process_of(here: Stack, part: str) -> psutil.Process:
    note = processes.running(here, part)
    assert note is not None, f"the {part} has ended"
    return psutil.Process(note.pid)


def cpu_seconds(here: Stack, before: Mapping[str, float]) -> dict[str, float]:
    """The processor seconds of each running part since an earlier result."""
    running = (part for part in _PARTS if processes.running(here, part))
    return {part: sum(process_of(here, part).cpu_times()[:2]) - before.get(part, 0) for part in running}


async def _cold_start(site: Site, size: int, checks: int | None) -> AsyncIterator[Figure]:
    """The worst case: new copies have no workflow yet, and the watcher's checkpoint lacks them."""
    changed = (*site.copies[SECOND][-2:], f"zz{size}")  # the last orders in a list
    waits = await _change(site, *changed)
    # With thousands of orders, daily resyncs would count as writes and reconciliations that nothing has caused.
    module = "tests.scale.watcher" if checks else ""
    waits["watcher ready"] = partial(site.start, "watcher", module, C5C3_RESYNC_SECONDS="0")
    mark, began, before = site.mark(), time.monotonic(), cpu_seconds(site.stack, {})
    times = await asyncio.gather(*(_seconds(wait(), began) for wait in waits.values()))
    for what, seconds in zip(waits, times, strict=True):
        yield Figure(f"cold start: {what}, s", seconds, limit=300)
    await until(site.signalled, lambda now: now[0] >= min(now[1], checks or now[1]), PATIENCE, pause=10)
    if checks:
        process_of(site.stack, "watcher").send_signal(signal.SIGUSR1)
    await site.quiet()
    checked, orders = await site.signalled()
    served = partial(site.temporal.count_workflows, "ExecutionStatus='Running' AND OrderReady='True'")
    await until(served, lambda runs: runs.count >= checked, PATIENCE, pause=5)
    yield Figure("cold start: until quiet, s", time.monotonic() - began)
    used, requests = cpu_seconds(site.stack, before), site.requests(mark)
    touched = (SECOND, PLANES[SECOND])
    others = writes(
        each
        for each in requests
        if each.namespace not in touched
        or not (any(stem in each.name + each.uri for stem in changed) or each.resource == "leases")
    )
    yield Figure("cold start: orders", orders)
    yield Figure("cold start: orders checked", checked)
    yield Figure("cold start: writes for unchanged orders", len(others), limit=0, detail="; ".join(others[:5]))
    yield Figure("cold start: watcher, peak MiB", peak_mebibytes(site.stack, "watcher"), limit=400)
    yield Figure("cold start: requests an order", len(requests) / checked)
    for part in _PARTS:
        yield Figure(f"cold start: {part}, processor s", used[part])


async def _change(site: Site, one: str, other: str, new: str) -> dict[str, Callable[[], Awaitable[None]]]:
    """Changes orders of these sets, each in one way. Returns a wait for the result of each change."""
    admin, tenant = site.admin, PLANES[SECOND]

    def endpoint(stem: str) -> tuple[Kind, str, str]:
        ref = OrderRef(kind=KEYSTONE_SERVICE.kind, cluster="", namespace=tenant, name=f"{stem}-service")
        return KORC_ENDPOINT, SECOND, f"{prefix(ref)}endpoint-public"

    def moved(live: Object | None) -> bool:
        return live is not None and live["spec"]["resource"]["url"] == _MOVED

    catalog = specs(one)[KEYSTONE_SERVICE.kind][1]["catalog"]
    catalog["endpoints"][0]["url"] = _MOVED
    await admin.patch(KEYSTONE_SERVICE, tenant, f"{one}-service", {"spec": {"catalog": catalog}})
    await admin.patch(*endpoint(other), {"spec": {"resource": {"url": _MOVED}}})
    await site.fetch_own_user(one, SECOND)
    order, secret = (MARIADB_DATABASE, tenant, f"{one}-db"), (SECRET, tenant, f"{other}-db-credentials")
    for kind, namespace, name in (order, secret):
        await kube.call(site.stack, "management", "DELETE", kind.path(namespace, name))
    return {
        "created order Ready": partial(site.ready, await site.place(_PROJECT, new, SECOND)),
        "edited order applied": partial(site.wait, *endpoint(one), moved),
        "deleted order gone": partial(site.wait, *order, lambda live: live is None),
        "edited child repaired": partial(site.wait, *endpoint(other), lambda live: live and not moved(live)),
        "deleted Secret delivered": partial(site.wait, *secret, bool),
    }


async def _new_orders(site: Site, size: int, rounds: int) -> AsyncIterator[Figure]:
    """Each round places one set, one order at a time, and ends when the product is quiet."""
    costs = []
    for number in range(rounds):
        orders = [(kind, f"n{size}r{number}") for kind in specs("")]
        mark, began, before = site.mark(), time.monotonic(), cpu_seconds(site.stack, {})
        for kind, stem in orders:
            await site.ready(await site.place(kind, stem))
        took = time.monotonic() - began
        await site.quiet()
        seconds = cpu_seconds(site.stack, before)
        used = {f"{part}, processor ms": 1000 * seconds[part] for part in _PARTS}
        product = 1000 * sum(seconds[part] for part in _PRODUCT)
        total = {"requests": len(site.requests(mark)), "processor ms": product, **used, "to Ready, s": took}
        costs.append({what: value / len(orders) for what, value in total.items()})
    for what in costs[0]:
        growth = 1.2 if what in ("requests", "processor ms") else None
        yield Figure(f"new order: {what}", median(each[what] for each in costs), growth=growth)


async def _plane_edit(site: Site, size: int, rounds: int) -> AsyncIterator[Figure]:
    """Withdraws the namespace of one order from the first plane, and places an order on the second plane."""
    lone = OrderRef(kind=_PROJECT, cluster="", namespace=LONE, name="lone-project")
    mark, times = site.mark(), []
    for number in range(rounds):
        began = time.monotonic()
        await site.assign(PLANES[FIRST])
        new = await site.place(_PROJECT, f"e{size}r{number}", SECOND)
        admitted = site.wait(
            KEYSTONE_PROJECT, new.namespace, new.name, lambda live: live and "finalizers" in live["metadata"]
        )
        times.append(await asyncio.gather(_seconds(site.ready(lone, "False"), began), _seconds(admitted, began)))
        await site.assign(PLANES[FIRST], LONE)
        await asyncio.gather(site.ready(lone), site.ready(new))
        await site.quiet()
    yield Figure("plane edit: its one order reports it, s", median(each[0] for each in times), limit=1)
    yield Figure("plane edit: order of another plane admitted, s", median(each[1] for each in times), limit=1)
    read = (each for each in site.requests(mark) if each.group == KEYSTONE_PROJECT.group)
    woken = {each.name for each in read if each.namespace == PLANES[FIRST]}
    yield Figure("plane edit: other orders reconciled", len(woken), limit=0)


async def _seconds(work: Awaitable[None], began: float) -> float:
    await work
    return time.monotonic() - began
