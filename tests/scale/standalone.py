"""`python -m tests.scale.standalone`: the restarts of `c5c3-orders run`, and then its memory and disk over an hour.

During the hour, 20 more orders wait for a plane that does not exist, and each Ready order is reconciled again
every 20 minutes.
"""

import argparse
import asyncio
import os
import re
import signal
import time
from pathlib import Path

from temporalio.client import Client

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from deploy.local import processes, stack
from deploy.local.parts import product
from tests.scale.site import PATIENCE, Site, installed
from tests.support.stack.stage import until
from tests.support.standalone import Run

_WAITING = 20
_RESYNC_SECONDS = 1200
_SAMPLE_SECONDS = 300
_READY = "ExecutionStatus='Running' AND OrderReady='True'"


def start(site: Site, *words: str) -> Run:
    """Has the worker's settings and rights. HOME and TMPDIR are an empty folder, which collects its files."""
    settings = dict(product.Program("worker").process(site.stack).env)
    del settings["C5C3_TEMPORAL_ADDRESS"], settings["C5C3_HTTP_ADDRESS"]
    home = site.stack.folder / "run-home"
    home.mkdir(exist_ok=True)
    return Run(processes.log_path(site.stack, "run"), {**settings, "HOME": str(home), "TMPDIR": str(home)}, *words)


async def report_start(site: Site, run: Run, number: signal.Signals, began: float) -> None:
    await run.ready()
    ready = time.monotonic() - began
    await site.ready(await site.place(KEYSTONE_PROJECT.kind, number.name.lower()))
    print(
        f"{number.name} and start: ready after {ready:.0f} s, a new order Ready after {time.monotonic() - began:.0f} s"
    )


async def keep_resyncing(client: Client) -> None:
    while True:
        runs = [each.id async for each in client.list_workflows(f"{_READY} AND WorkflowType != 'ControlPlane'")]
        for workflow_id in runs:
            await asyncio.sleep(_RESYNC_SECONDS / len(runs))
            await client.get_workflow_handle(workflow_id).signal("resync")


def memory(pid: int) -> str:
    status = Path(f"/proc/{pid}/status").read_text()
    now, peak = (int(re.findall(rf"{name}:\s+(\d+) kB", status)[0]) >> 10 for name in ("VmRSS", "VmHWM"))
    return f"{now} MiB (peak {peak})"


async def sample(site: Site, run: Run, client: Client, minute: int) -> None:
    (server,) = (child for child in run.children if child.name() == "temporal")
    disk = sum(file.stat().st_size for file in (site.stack.folder / "run-home").rglob("*") if file.is_file())
    runs = (await client.count_workflows()).count
    print(
        f"minute {minute}: worker and watcher {memory(run.process.pid)}, Temporal {memory(server.pid)}, files {disk}"
        f" bytes, log {len(run.output) >> 10} KiB, {runs} runs, load {os.getloadavg()[1]:.1f}"
    )


async def measure(options: argparse.Namespace) -> None:
    async with installed(options.instance, delay=0.05, failures=0) as site:
        for part in ("watcher", "worker", "temporal"):
            await stack.stop_part(site.stack, part)
        await site.grow(options.orders)
        run = start(site, "--take-over")
        try:
            async with site.simulators.running():
                await run.ready()
                for number in (signal.SIGTERM, signal.SIGKILL):
                    began = time.monotonic()
                    await run.end(number)
                    run = start(site)
                    await report_start(site, run, number, began)
                client = await Client.connect(run.address)
                await until(lambda: client.count_workflows(_READY), lambda runs: runs.count >= options.orders, PATIENCE)
                print(f"SIGKILL and start: {options.orders} orders reconciled after {time.monotonic() - began:.0f} s")
                await observe(site, run, client, options.minutes)
        finally:
            await run.end()


async def observe(site: Site, run: Run, client: Client, minutes: int) -> None:
    for number in range(_WAITING):
        await site.place(KEYSTONE_PROJECT.kind, f"waiting{number}", plane="none", namespace="default")
    async with asyncio.TaskGroup() as group:
        resyncing = group.create_task(keep_resyncing(client))
        await sample(site, run, client, 0)
        for second in range(_SAMPLE_SECONDS, minutes * 60 + 1, _SAMPLE_SECONDS):
            await asyncio.sleep(_SAMPLE_SECONDS)
            await sample(site, run, client, second // 60)
        resyncing.cancel()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        "python -m tests.scale.standalone", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("--orders", type=int, default=1000, help="the number of Ready orders")
    parser.add_argument("--minutes", type=int, default=60, help="how long the memory is observed")
    parser.add_argument("--instance", default="scale", help="the instance of the stack; its data is deleted")
    asyncio.run(measure(parser.parse_args()))
