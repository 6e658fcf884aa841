"""`python -m tests.scale.restart [ORDERS]`: a restart of the watcher without changes, and a Temporal that is wiped.

The runs are first started at a high rate and without a worker, because reconciling 10,000 orders takes 20 minutes.
"""

import asyncio
import re
import shutil
import sys
import time

from temporalio.service import RPCError

from deploy.local import processes, stack
from tests.scale.measure import peak_mebibytes
from tests.scale.site import PATIENCE, Site, installed
from tests.support.stack.stage import until
from watcher.queue.startup import SAVE_SECONDS

FASTER = {"C5C3_COLD_RINGS_PER_SECOND": "1000", "C5C3_RINGS_PER_SECOND": "1000"}
_STARTED = re.compile(r"watching the management cluster: .*? listed in ([\d.]+) s; (\d+) of (\d+) Ready")


async def open_runs(site: Site) -> int:
    try:
        return (await site.temporal.count_workflows("ExecutionStatus='Running'")).count
    except RPCError:
        return 0


async def started(site: Site, module: str = "", **settings: str) -> tuple[str, ...]:
    """Starts the watcher. Returns the seconds of its lists, the Ready orders that it signals, and all Ready orders."""
    log = processes.log_path(site.stack, "watcher")
    before = len(_STARTED.findall(log.read_text()))
    site.launch("watcher", module, **settings)

    async def lines() -> list[tuple[str, ...]]:
        return _STARTED.findall(log.read_text())

    return (await until(lines, lambda found: len(found) > before, PATIENCE))[-1]


async def measure(orders: int) -> None:
    async with installed("scale", delay=0.05, failures=0) as site:
        await asyncio.gather(stack.stop_part(site.stack, "watcher"), stack.stop_part(site.stack, "worker"))
        await site.grow(orders)
        *_, ready = await started(site, **FASTER)
        await until(lambda: open_runs(site), lambda count: count >= int(ready), PATIENCE, pause=5)
        await asyncio.sleep(SAVE_SECONDS + 5)
        await stack.stop_part(site.stack, "watcher")

        began = time.monotonic()
        listed, signalled, ready = await started(site)
        took = time.monotonic() - began
        await asyncio.sleep(20)
        checked, every = await site.signalled()
        print(
            f"restart: over after {took:.0f} s, of which the lists took {listed} s; {signalled} of {ready} Ready orders"
            f" signalled, {every - checked:.0f} in the backlog 20 s later",
            flush=True,
        )

        await stack.kill_part(site.stack, "temporal")
        await asyncio.to_thread(shutil.rmtree, site.stack.folder / "temporal")
        await stack.start_part(site.stack, "temporal")
        began = time.monotonic()
        await until(lambda: open_runs(site), bool, PATIENCE)
        print(f"wiped Temporal: the first run began {time.monotonic() - began:.0f} s after it answered again")
        print(f"watcher: at most {peak_mebibytes(site.stack, 'watcher')} MiB")


if __name__ == "__main__":
    asyncio.run(measure(int(sys.argv[1]) if sys.argv[1:] else 10_000))
