"""The worker program with a toy workflow instead of the kinds. Its step takes TOY_SECONDS.

In every other respect `python -m tests.support.worker.slow_worker` is `python -m worker`, including checks and signals.
"""

import asyncio
import os
from copy import copy
from pathlib import Path
from typing import Any, cast

from temporalio import activity

from tests.support.registry import REGISTRY
from tests.support.worker.toy import Toy
from worker import assembly, program
from worker.__main__ import main


@activity.defn
async def touch() -> None:
    """Reports its start, sleeps and reports its end. While stubborn, it ignores cancellation."""
    begun, ended = Path(os.environ["TOY_FOLDER"], "begun"), Path(os.environ["TOY_FOLDER"], "ended")
    begun.write_text("")
    if os.environ.get("TOY_STUBBORN"):
        while True:
            try:
                await asyncio.sleep(3600)
            except asyncio.CancelledError:
                continue
    await asyncio.sleep(float(os.environ["TOY_SECONDS"]))
    ended.write_text("")


if __name__ == "__main__":
    registry = copy(REGISTRY)
    registry.workflows = cast(Any, (Toy,))
    assembly.build_activities = lambda *_, **__: [touch]
    if os.environ.get("TOY_STUBBORN"):
        program._AFTER_GRACE_SECONDS = -24  # 26 seconds are the shortest grace that can be set
    main(registry=registry)
