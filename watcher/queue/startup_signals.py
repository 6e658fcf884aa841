"""Decides which orders are signalled when the watcher begins to watch a cluster.

An order that is not Ready always is. A Ready order is signalled if it differs from the checkpoint. Both wait for the
first lists of all kinds: an order that is reconciled earlier could lose a child before its list, and no event would
report that.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence

from watcher.index.orders import OrderIndex
from watcher.informer.stream import Stream, cluster_name
from watcher.queue.checkpoint import Checkpoint
from watcher.queue.workqueue import WorkQueue
from workflows.reconcile.order import OrderRef

HELD_SECONDS = 10.0
"""How long orders that are not Ready wait for the lists."""
COMPARED_SECONDS = 120.0
"""How long Ready orders wait. An order whose children are not listed by then differs from the checkpoint."""

_log = logging.getLogger(__name__)


class StartupSignals:
    """Holds back the signals for each cluster's orders until its streams have completed their first lists."""

    def __init__(self, index: OrderIndex, queue: WorkQueue, checkpoint: Checkpoint) -> None:
        self._index = index
        self._queue = queue
        self._checkpoint = checkpoint
        self._held: dict[str, list[OrderRef]] = {}
        self._listing: set[str] = set()
        self._compared: set[str] = set()

    def begin(self, cluster: str) -> None:
        """Begins to hold the cluster's orders. Call it before the cluster's streams run."""
        self._held[cluster] = []
        self._listing.add(cluster)

    def listed(self, cluster: str, unconverged: Sequence[OrderRef]) -> None:
        """Receives the orders that a kind's first list shows as not Ready, and queues their signals.

        While the cluster's orders are still held back for its other lists, these are held back too.
        """
        if cluster in self._held:
            self._held[cluster] += unconverged
        else:
            self._queue.add_to_backlog(unconverged, ())

    def is_over(self, cluster: str) -> bool:
        return cluster not in self._listing

    def undecided(self) -> set[OrderRef]:
        """Returns the orders that depend on a cluster whose first lists are not complete."""
        return {ref for cluster in self._listing for ref in self._dependent_orders(cluster)}

    def end(self, cluster: str) -> None:
        """Forgets a cluster whose streams have ended."""
        self._listing.discard(cluster)

    async def run(self, cluster: str, streams: Sequence[Stream]) -> None:
        """Waits for these streams' first lists, and adds the cluster's orders that need a signal to the backlog."""
        started_at = time.monotonic()
        # When a cluster reconnects, the checkpoint from startup is outdated, so all of its Ready orders are signaled.
        is_again = cluster in self._compared
        self._compared.add(cluster)

        # Signal the orders that are not Ready after `HELD_SECONDS` at the latest, even if some lists are incomplete.
        in_time = await _wait_for_first_lists(streams, HELD_SECONDS)
        unconverged = self._held.pop(cluster)
        self._queue.add_to_backlog(unconverged, ())
        # One list that never completes must not keep the Ready orders from being checked.
        if not await _wait_for_first_lists(streams, COMPARED_SECONDS - HELD_SECONDS):
            self._enqueue_ready(cluster, all_orders=is_again)
            await _wait_for_first_lists(streams)

        # Now that all lists are complete, signal again the orders that may have been reconciled earlier, because the
        # watcher could have missed the deletion of a child.
        once_more: list[OrderRef] = []
        if cluster:
            once_more += [ref for ref in self._index.with_keystone_on(cluster) if not self._index.is_ready(ref)]
        if not in_time:
            once_more += unconverged
        self._queue.add_to_backlog((), once_more)
        signalled, orders = self._enqueue_ready(cluster, all_orders=is_again)
        self._listing.discard(cluster)
        own = [stream for stream in streams if stream.cluster.name == cluster]
        _log.info(
            "watching %s: %d of %d kinds are installed, listed in %.1f s; %d of %d Ready orders will be checked",
            cluster_name(cluster), sum(stream.served is True for stream in own), len(own),
            time.monotonic() - started_at, signalled, orders,
        )  # fmt: skip

    def _dependent_orders(self, cluster: str) -> list[OrderRef]:
        """Returns the orders on the cluster, and those whose Keystone is there. For the management cluster: all."""
        beside = self._index.with_keystone_on(cluster)
        return [ref for ref in self._index if cluster in ("", ref.cluster) or ref in beside]

    def _enqueue_ready(self, cluster: str, *, all_orders: bool) -> tuple[int, int]:
        """Adds to the backlog the cluster's Ready orders that differ from the checkpoint.

        It adds all Ready orders if `all_orders` is set, or if the checkpoint is from another release. Returns the
        number of added orders and the number of Ready orders.
        """
        # Skip the orders on other clusters that are still being listed. The `run` call for each of those handles them.
        others = self._listing - {cluster}
        ready = [
            ref for ref in self._dependent_orders(cluster) if self._index.is_ready(ref) and ref.cluster not in others
        ]
        changed = self._checkpoint.changed(ready)
        trusts_checkpoint = self._checkpoint.is_current and not all_orders
        wanted = changed if trusts_checkpoint else ready
        self._queue.add_to_backlog(
            (), sorted(self._index.names.under_all_names(wanted), key=lambda ref: ref.workflow_id)
        )
        self._queue.prefer(changed)
        return len(wanted), len(ready)


async def _wait_for_first_lists(streams: Sequence[Stream], seconds: float | None = None) -> bool:
    """Waits until each stream has listed its kind or found it unserved. Returns False on a timeout."""
    try:
        async with asyncio.timeout(seconds):
            for stream in streams:
                await stream.answered.wait()
    except TimeoutError:
        return False
    return True
