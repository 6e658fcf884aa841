"""Restarts the worker with the chart's CPU request as its limit. Exits with 1 if a workflow is terminated or fails.

Every workflow has a signal waiting when the worker starts, so the worker replays them all. A third of the long
histories come first, and compete with each other. The others compete with the activities of other orders. The watcher
is limited to its request too, and Temporal is not limited.
"""

import argparse
import asyncio
import os
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import psutil
import yaml
from temporalio.api.enums.v1 import TimeoutType
from temporalio.client import WorkflowExecutionDescription, WorkflowHandle

from activities.api.orders.identity import CHANGED
from deploy.local import stack
from deploy.local.parts import product
from tests.scale.measure import process_of
from tests.scale.restart import FASTER
from tests.scale.site import PATIENCE, READY, Site, installed
from tests.support.stack.stage import until
from workflows.loop import LONG_HISTORY

_PERIOD_SECONDS = 0.1
"""The kernel's default period for a CPU quota."""

Run = WorkflowHandle[Any, Any]


def requested_millicores(program: str) -> int:
    values = yaml.safe_load((product.REPOSITORY / "deploy/chart/values.yaml").read_text())
    return int(values[program]["resources"]["requests"]["cpu"].removesuffix("m"))


@asynccontextmanager
async def limited(process: psutil.Process, millicores: int) -> AsyncIterator[None]:
    """Limits the process with a cgroup (v1), or else by suspending it whenever it has used up its share."""
    group = Path(f"/sys/fs/cgroup/cpu/c5c3-scale-{process.pid}")
    if not os.access(group.parent, os.W_OK):
        async with asyncio.TaskGroup() as tasks:
            cycle = tasks.create_task(_duty_cycle(process, millicores / 1000))
            yield
            cycle.cancel()
        return
    await asyncio.to_thread(group.mkdir)
    try:
        (group / "cpu.cfs_quota_us").write_text(str(round(millicores * 1000 * _PERIOD_SECONDS)))
        (group / "cgroup.procs").write_text(str(process.pid))
        yield
    finally:
        for pid in (group / "cgroup.procs").read_text().split():
            (group.parent / "cgroup.procs").write_text(pid)
        await asyncio.to_thread(group.rmdir)


async def _duty_cycle(process: psutil.Process, cores: float) -> None:
    used = sum(process.cpu_times()[:2])
    while True:
        began, before = time.monotonic(), used
        await asyncio.sleep(cores * _PERIOD_SECONDS)
        process.suspend()
        try:
            used = sum(process.cpu_times()[:2])
            await asyncio.sleep(began + (used - before) / cores - time.monotonic())
        finally:
            process.resume()


async def idle(run: Run) -> WorkflowExecutionDescription:
    """Waits until the workflow has neither a task nor an activity."""

    def is_idle(described: WorkflowExecutionDescription) -> bool:
        raw = described.raw_description
        return not (raw.HasField("pending_workflow_task") or raw.pending_activities)

    return await until(run.describe, is_idle, PATIENCE)


async def lengthen(run: Run) -> WorkflowExecutionDescription:
    """Reconciles the order until its workflow is about to continue as new."""
    while (described := await idle(run)).history_length < LONG_HISTORY - 30:
        await run.signal(CHANGED)
    return described


async def replay_seconds(site: Site, before: WorkflowExecutionDescription) -> float:
    """The duration of the run's first workflow task since `before`. It is infinite if that task did not succeed."""
    history = await site.temporal.get_workflow_handle(before.id, run_id=before.run_id).fetch_history()
    for event in history.events[before.history_length :]:
        timed_out = event.workflow_task_timed_out_event_attributes.timeout_type
        if timed_out == TimeoutType.TIMEOUT_TYPE_START_TO_CLOSE or event.HasField(
            "workflow_task_failed_event_attributes"
        ):
            break
        if started := event.workflow_task_completed_event_attributes.started_event_id:
            return (event.event_time.ToDatetime() - history.events[started - 1].event_time.ToDatetime()).total_seconds()
    return float("inf")


def _spread(runs: list[Run], count: int) -> list[Run]:
    return runs[:: max(1, len(runs) // count)][:count]


async def restart(site: Site, long: int, millicores: int) -> int:
    """Prints the result of one restart, and returns the number of workflows that were terminated or have failed."""
    runs = await site.ready_runs()
    longest = await asyncio.gather(*map(lengthen, runs[: long // 3] + _spread(runs[long // 3 :], long - long // 3)))
    await stack.stop_part(site.stack, "worker")
    for run in runs:
        await run.signal(CHANGED)
    began = time.monotonic()
    site.launch("worker")
    worker, watcher = process_of(site.stack, "worker"), process_of(site.stack, "watcher")
    async with limited(worker, millicores), limited(watcher, requested_millicores("watcher")):
        for run in runs:
            await idle(run)
        took, used = time.monotonic() - began, sum(worker.cpu_times()[:2])
    replays = [await replay_seconds(site, each) for each in longest]
    succeeded = [each for each in replays if each < float("inf")]
    await site.quiet()  # Temporal's counts lag behind
    lost = (await site.temporal.count_workflows("ExecutionStatus IN ('Terminated', 'Failed')")).count
    print(
        f"{len(runs)} orders at {millicores}m: caught up after {took:.0f} s and {used:.1f} CPU s, load"
        f" {os.getloadavg()[0]:.1f}\n{len(succeeded)} of {len(replays)} histories of at least"
        f" {min(each.history_length for each in longest)} events replayed at the first attempt, in at most"
        f" {max(succeeded, default=0):.1f} s\n{lost} workflows terminated or failed"
    )
    return lost


async def measure(options: argparse.Namespace) -> int:
    async with installed(options.instance, delay=0.05, failures=0) as site:
        await stack.stop_part(site.stack, "watcher")
        await site.grow(options.orders)
        async with site.simulators.running():
            await site.start("watcher", **FASTER)
            await until(
                lambda: site.temporal.count_workflows(READY), lambda runs: runs.count >= options.orders, PATIENCE, 2
            )
            await site.quiet()
            return await restart(site, options.long, options.millicores)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        "python -m tests.scale.throttled", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("--orders", type=int, default=1000, help="the number of Ready orders")
    parser.add_argument("--long", type=int, default=12, help="how many of them have a history of the greatest length")
    parser.add_argument("--millicores", type=int, default=requested_millicores("worker"), help="the worker's CPU limit")
    parser.add_argument("--instance", default="scale", help="the instance of the stack; its data is deleted")
    sys.exit(1 if asyncio.run(measure(parser.parse_args())) else 0)
