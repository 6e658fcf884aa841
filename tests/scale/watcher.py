"""The watcher, except that SIGUSR1 stops it from signalling the rest of a cold start's backlog."""

from __future__ import annotations

import asyncio
import signal
from unittest.mock import patch

from watcher.__main__ import main
from watcher.queue.workqueue import WorkQueue

_feed = WorkQueue._feed


async def _feed_until_signal(queue: WorkQueue) -> None:
    async with asyncio.TaskGroup() as group:
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, group.create_task(_feed(queue)).cancel)


if __name__ == "__main__":
    with patch.object(WorkQueue, "_feed", _feed_until_signal):
        main()
