"""The watcher, except that SIGUSR1 stops it from signalling the rest of a cold start's backlog.

With SCALE_BY_NAME set, it signals the orders by name, so that the first ones are an even sample of all kinds.
"""

import asyncio
import os
import signal
from collections.abc import Sequence
from unittest.mock import patch

from activities.api.orders.identity import OrderRef
from watcher.__main__ import main
from watcher.queue.workqueue import WorkQueue

_feed = WorkQueue._feed
_prefer = WorkQueue.prefer


async def _feed_until_signal(queue: WorkQueue) -> None:
    async with asyncio.TaskGroup() as group:
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, group.create_task(_feed(queue)).cancel)


def _prefer_by_name(queue: WorkQueue, orders: Sequence[OrderRef]) -> None:
    _prefer(queue, sorted(orders, key=lambda ref: ref.name) if "SCALE_BY_NAME" in os.environ else orders)


if __name__ == "__main__":
    with patch.object(WorkQueue, "_feed", _feed_until_signal), patch.object(WorkQueue, "prefer", _prefer_by_name):
        main()
