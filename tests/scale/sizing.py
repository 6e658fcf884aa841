"""Prints a Markdown table of the CPU and memory that one worker and one watcher need, by the number of orders."""

import argparse
import asyncio
import os
import signal
import time

from activities.api.children.naming import CHECKPOINT_LEASE
from activities.api.kubernetes.kinds import LEASE
from activities.keystone.lookups.findings import UNCHECKED
from deploy.local import kube, stack
from tests.scale.measure import cpu_seconds, peak_mebibytes, process_of
from tests.scale.restart import FASTER, started
from tests.scale.site import PATIENCE, READY, Site, installed
from tests.support.stack.stage import until
from watcher.queue.signals import TemporalSignaller
from watcher.queue.startup import SAVE_SECONDS
from watcher.settings import WatcherSettings

_PROGRAMS = ("worker", "watcher")
_DEFAULTS = WatcherSettings.model_construct()
_RESYNCS = 12
"""Two orders of each kind."""
_COLUMNS = ("steady CPU, millicores", "catch-up, CPU s", "steady MiB", "peak MiB")
_NOTES = """
- Worker and watcher have their default settings, and restart together. After *listed*, the watcher has compared all
  orders with its checkpoint, which completes an ordinary restart. Here it has no checkpoint, so it has every order
  reconciled, at ten a second, as after an upgrade. That is the *catch-up*. The replayed histories are short.
- Steady CPU is measured for {window:.0f} s with the daily resync on. Few resyncs fall into that time, so the daily
  average is added, calculated from {resyncs} requested resyncs. No credential rotates, and nothing scrapes the metrics.
- Memory is resident memory: at the end, and the peak since the restart.
- \\* The watcher holds all orders, but only about {sample:,} have a workflow. The catch-up after the lists is
  extrapolated linearly from those, and the worker's memory is measured with them. It caches at most 1,000 workflows.
- API server, etcd, OpenBao, MariaDB and Temporal's development server are real, and share {cores} cores over loopback.
  K-ORC, External Secrets and mariadb-operator are simulated, and there is no Keystone. The orders are of six kinds in
  equal parts. They are copies of 12 originals, written into etcd with their children, and rounded up to whole sets.

The run took {minutes:.0f} minutes, and ended at a load of {load:.1f}."""


async def stop(site: Site) -> None:
    """Stops both programs, and deletes the checkpoint."""
    await asyncio.gather(*(stack.stop_part(site.stack, name) for name in _PROGRAMS))
    if await site.admin.get(LEASE, _DEFAULTS.operator_namespace, CHECKPOINT_LEASE):
        await kube.call(site.stack, "management", "DELETE", LEASE.path(_DEFAULTS.operator_namespace, CHECKPOINT_LEASE))


async def start(site: Site, **settings: str) -> None:
    await asyncio.gather(site.start("worker"), started(site, "tests.scale.watcher", SCALE_BY_NAME="1", **settings))


async def catch_up(site: Site, sample: float, per_second: float) -> float:
    """Waits until all orders or `sample` of them are reconciled, and returns their share of all orders."""
    while True:
        checked, orders = await site.signalled()
        if (left := min(orders, sample) - checked) <= 0:
            break
        await asyncio.sleep(max(0.5, left / per_second))  # each scrape costs the watcher CPU time
    process_of(site.stack, "watcher").send_signal(signal.SIGUSR1)
    await until(TemporalSignaller(site.temporal, _DEFAULTS.task_queue).queued_tasks, lambda tasks: not tasks, PATIENCE)
    return checked / orders


async def steady_millicores(site: Site, size: int, window: float) -> dict[str, float]:
    await site.quiet()
    runs = (await site.ready_runs())[-_RESYNCS:]
    before = cpu_seconds(site.stack, {})
    await asyncio.sleep(window)
    at_rest = cpu_seconds(site.stack, before)

    began, before = time.monotonic(), cpu_seconds(site.stack, {})
    for run in runs:
        result = await run.execute_update("resync_now")
        assert result["ready"], result
        assert UNCHECKED not in str(result), result
    await site.quiet()
    took, resyncing = time.monotonic() - began, cpu_seconds(site.stack, before)

    millicores = {}
    for name in _PROGRAMS:
        cores = at_rest[name] / window
        per_resync = max(0, resyncing[name] - cores * took) / len(runs)
        millicores[name] = 1000 * (cores + per_resync * size / _DEFAULTS.resync_seconds)
    return millicores


async def measure(site: Site, size: int, sample: int, window: float) -> list[str]:
    """Grows the site, and returns the cells of its row."""
    most = sample if size > sample else float("inf")
    await stop(site)
    await site.grow(size)
    async with site.simulators.running():
        if (await site.temporal.count_workflows(READY)).count < min(size, sample):  # new copies have no workflow yet
            await start(site, **FASTER)
            await catch_up(site, most, per_second=1000)
            await site.quiet()
            await stop(site)
        began = time.monotonic()
        await start(site)
        listed, starting = time.monotonic() - began, cpu_seconds(site.stack, {})
        share = await catch_up(site, most, _DEFAULTS.cold_rings_per_second)
        took, reconciling = time.monotonic() - began - listed, cpu_seconds(site.stack, starting)
        steady = await steady_millicores(site, size, window)

    mark = "\\*" if share < 1 else ""
    cells = [f"{size:,}{mark}", f"{listed:.0f}", f"{listed + took / share:,.0f}{mark}"]
    for name in _PROGRAMS:
        cells += [f"{steady[name]:.1f}", f"{starting[name] + reconciling[name] / share:.1f}{mark}"]
        cells += [str(process_of(site.stack, name).memory_info().rss >> 20), str(peak_mebibytes(site.stack, name))]
    return cells


def print_row(cells: list[str]) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


async def run(options: argparse.Namespace) -> None:
    began = time.monotonic()
    header = ["orders", "listed, s", "catch-up, s", *(f"{name}: {what}" for name in _PROGRAMS for what in _COLUMNS)]
    async with installed(options.instance, delay=0.05, failures=0) as site:
        print_row(header)
        print_row(["---:"] * len(header))
        for size in sorted(set(options.sizes)):
            print_row(await measure(site, size, options.sample, options.window))
    minutes, load = (time.monotonic() - began) / 60, os.getloadavg()[1]
    print(_NOTES.format(**vars(options), resyncs=_RESYNCS, cores=os.cpu_count(), minutes=minutes, load=load))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        "python -m tests.scale.sizing", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("--sizes", type=int, nargs="+", default=[100, 1000, 10_000], help="numbers of orders")
    parser.add_argument("--sample", type=int, default=1000, help="a catch-up of more orders is extrapolated")
    parser.add_argument("--window", type=float, default=SAVE_SECONDS, help="seconds of steady state to measure")
    parser.add_argument("--instance", default="scale", help="the instance of the stack; its data is deleted")
    asyncio.run(run(parser.parse_args()))
