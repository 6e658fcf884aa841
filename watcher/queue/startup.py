"""Decides which orders are signalled when the watcher starts."""

import asyncio
import hashlib
import logging
import time
from base64 import b64decode, b64encode
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence, Set
from itertools import chain

from activities.api.children.naming import CHECKPOINT_LEASE
from activities.api.kubernetes.kinds import LEASE
from activities.api.orders.identity import OrderRef
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from watcher.index.orders import OrderIndex
from watcher.informer import Stream, cluster_name
from watcher.queue.workqueue import WorkQueue

_log = logging.getLogger(__name__)


# -- checkpoint --------------------------------------------------------------------------------------------------------
# Finds the orders that changed while no watcher ran, so that a start signals no other Ready order.
#
# The active replica stores a fingerprint of each order in a Lease. It covers everything whose event would signal the
# order. An order that still awaits a signal is left out, so a stale or lost checkpoint only causes more signals.
#
# The Lease also names the release that wrote it. Another release replaces every order's run, the changed ones first.

NAME = CHECKPOINT_LEASE
FINGERPRINTS = "c5c3.io/fingerprints"
RELEASE = "c5c3.io/release"
SAVE_SECONDS = 60.0

_SIZE = 4
_MOST = 45_000
"""The number of fingerprints that fit the 256 KiB of an object's annotations."""


class Checkpoint:
    """Loads and stores the orders' fingerprints in a Lease of this namespace. An empty namespace turns it off.

    release  identifies the product's version, and the settings that change what an order gets
    """

    def __init__(self, cluster: Cluster, namespace: str, release: str, index: OrderIndex, queue: WorkQueue) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._release = release
        self._index = index
        self._queue = queue
        self._loaded = frozenset[bytes]()
        self._stored: dict[str, str] = {}
        self.is_current = False
        """Whether the loaded checkpoint is from this release."""
        self.is_outdated = False
        """Whether it is from another release. Both are False if none was loaded."""

    async def load(self) -> None:
        try:
            lease = await self._cluster.get(LEASE, self._namespace, NAME) if self._namespace else None
            metadata = lease["metadata"] if lease else {}
            annotations = metadata.get("annotations") or {}
            self._stored = {key: annotations.get(key, "") for key in (FINGERPRINTS, RELEASE)}
            raw = b64decode(self._stored[FINGERPRINTS])
        except (ClusterError, ValueError) as error:
            _log.warning(
                "starting without the checkpoint in Lease %s/%s, so every order will be rechecked: %s",
                self._namespace,
                NAME,
                error,
            )
        else:
            self._loaded = frozenset(raw[at : at + _SIZE] for at in range(0, len(raw), _SIZE))
            self.is_current = self._stored[RELEASE] == self._release
            self.is_outdated = self._stored[RELEASE] not in ("", self._release)

    def changed(self, orders: Iterable[OrderRef]) -> list[OrderRef]:
        """Returns the orders that differ from the checkpoint, sorted by how likely they are to need a repair.

        After an upgrade all may differ, so the sequence matters. It alternates between the orders with the most recent
        write, and those with an unusual number of children for their kind, which may have lost a child.
        """
        totals = {ref: self._index.checksums.for_order(ref) for ref in orders}
        alike = Counter((ref.kind, total.objects) for ref, total in totals.items())
        changed = [ref for ref in totals if self._fingerprint(ref) not in self._loaded]
        latest = sorted(changed, key=lambda ref: -totals[ref].version)
        unusual = sorted(latest, key=lambda ref: alike[ref.kind, totals[ref].objects])
        return list(dict.fromkeys(chain.from_iterable(zip(latest, unusual, strict=True))))

    async def keep(self, undecided: Callable[[], Set[OrderRef]]) -> None:
        """Stores the orders' fingerprints whenever they have changed, at most once in `SAVE_SECONDS`.

        undecided  the orders that have yet to be compared with the loaded checkpoint
        """
        if not self._namespace:
            return
        saved = None
        while True:
            # An order that still awaits a signal is left out, so that the next start signals it.
            unsignalled = {*undecided(), *self._queue.unsent, *filter(self._queue.in_backlog, self._index)}
            state = (self._index.checksums.edits, self._index.links.edits, frozenset(self._index.unserved), unsignalled)
            if state != saved:
                try:
                    await self._save(ref for ref in self._index if ref not in unsignalled)
                    saved = state
                except ClusterError as error:
                    _log.warning(
                        "cannot save the checkpoint that lets a restart skip unchanged orders,"
                        " retrying in a minute: %s",
                        error,
                    )
            await asyncio.sleep(SAVE_SECONDS)

    async def _save(self, orders: Iterable[OrderRef]) -> None:
        text = b64encode(b"".join(sorted(map(self._fingerprint, orders))[:_MOST])).decode()
        annotations = {FINGERPRINTS: text, RELEASE: self._release}
        if annotations != self._stored:
            meta = {"name": NAME, "namespace": self._namespace, "annotations": annotations}
            await self._cluster.apply(LEASE, {"metadata": meta}, force=True)
            self._stored = annotations

    def _fingerprint(self, ref: OrderRef) -> bytes:
        own = f"{ref.workflow_id} {self._index.checksums.for_order(ref).digest} ".encode()
        return hashlib.blake2b(own + self._index.surroundings_checksum(ref), digest_size=_SIZE).digest()


# -- signals -----------------------------------------------------------------------------------------------------------
# Decides which orders are signalled when the watcher begins to watch a cluster.
#
# An order that is not Ready always is. A Ready order is signalled if it differs from the checkpoint. Both wait for the
# first lists: an order that is reconciled earlier could lose a child before its list, and no event would report that.
# After `HELD_SECONDS`, an order waits only for the kinds that it needs, because one kind may stay unlistable.
#
# After a change of release, every order is signalled, and its first signal replaces its run.

HELD_SECONDS = 10.0
"""How long orders that are not Ready wait for the lists."""
COMPARED_SECONDS = 120.0
"""How long Ready orders wait. An order whose children are not listed by then differs from the checkpoint."""
_RECHECK_SECONDS = 1.0


class StartupSignals:
    """Holds back the signals for each cluster's orders until its streams have completed their first lists."""

    def __init__(self, index: OrderIndex, queue: WorkQueue, checkpoint: Checkpoint) -> None:
        self._index = index
        self._queue = queue
        self._checkpoint = checkpoint
        self._held: dict[str, list[OrderRef]] = {}
        self._listing: dict[str, set[str]] = {}
        """The clusters whose first lists are incomplete, each with the kinds of orders that still wait for one."""
        self._compared: set[str] = set()
        self._listed: set[tuple[str, str, str | None]] = set()

    def begin(self, cluster: str) -> None:
        """Begins to hold the cluster's orders. Call it before the cluster's streams run."""
        self._held[cluster] = []
        self._listing[cluster] = set(self._index.registry.resources)

    def listed(self, kind: str, cluster: str, namespace: str | None, unconverged: Sequence[OrderRef]) -> None:
        """Receives the orders that a kind's first list shows as not Ready, and queues their signals.

        While the cluster's orders are still held back for its other lists, these are held back too.
        """
        # A cluster is listed again when its registration changes, and its runs have been replaced by then.
        if self._checkpoint.is_outdated and (kind, cluster, namespace) not in self._listed:
            self._listed.add((kind, cluster, namespace))
            on_cluster = (ref for ref in self._index.of_kind(kind) if ref.cluster == cluster)
            self._queue.mark_outdated(ref for ref in on_cluster if namespace in (None, ref.namespace))
        if cluster in self._held:
            self._held[cluster] += unconverged
        else:
            self._queue.add_to_backlog(unconverged, ())

    def is_over(self, cluster: str) -> bool:
        return cluster not in self._listing

    def undecided(self) -> set[OrderRef]:
        """Returns the orders that still wait for a first list on a cluster that they depend on."""
        return {ref for cluster, kinds in self._listing.items() for ref in self._dependent_orders(cluster, kinds)}

    def end(self, cluster: str) -> None:
        """Forgets a cluster whose first lists are complete, or whose streams have ended."""
        self._listing.pop(cluster, None)

    async def run(self, cluster: str, streams: Sequence[Stream], on_listed: Callable[[], None]) -> None:
        """Waits for these streams' first lists, and adds the cluster's orders that need a signal to the backlog.

        `on_listed` is called whenever the lists for further kinds of orders are complete.
        """
        started_at = time.monotonic()
        # When a cluster reconnects, the checkpoint from startup is outdated, so all of its Ready orders are signaled.
        is_again = cluster in self._compared
        self._compared.add(cluster)

        # Signal the orders that are not Ready after `HELD_SECONDS` at the latest, even if some lists are incomplete.
        in_time = await _wait_for_first_lists(streams, HELD_SECONDS)
        unconverged = self._held.pop(cluster)
        self._queue.add_to_backlog(unconverged, ())

        waiting_kinds = self._listing[cluster]
        signalled = orders = 0
        is_overdue = False
        while True:
            unlisted = {stream.kind for stream in streams if not stream.answered.is_set()}
            blocked = {kind for resource in unlisted for kind in self._index.kinds_that_need(resource)}
            if complete := waiting_kinds - blocked:
                waiting_kinds -= complete
                self._enqueue_unready_again(cluster, complete, () if in_time else unconverged)
                added, ready = self._enqueue_ready(cluster, complete, all_orders=is_again)
                signalled += added
                orders += ready
                on_listed()
            if not unlisted:
                break
            if not is_overdue and time.monotonic() - started_at >= COMPARED_SECONDS:
                # A list that never completes must not keep the Ready orders that need it from being checked.
                is_overdue = True
                self._enqueue_ready(cluster, waiting_kinds, all_orders=is_again)
                on_listed()
            await _wait_for_first_lists(streams, _RECHECK_SECONDS)

        self.end(cluster)
        own = [stream for stream in streams if stream.cluster.name == cluster]
        _log.info(
            "watching %s: %d of %d kinds are installed, listed in %.1f s; %d of %d Ready orders will be checked",
            cluster_name(cluster), sum(stream.served is True for stream in own), len(own),
            time.monotonic() - started_at, signalled, orders,
        )  # fmt: skip

    def _dependent_orders(self, cluster: str, kinds: Collection[str]) -> list[OrderRef]:
        """Returns the orders of these kinds that are on the cluster, or whose Keystone is there.

        All orders depend on the management cluster.
        """
        beside = self._index.with_keystone_on(cluster)
        return [ref for ref in self._index if ref.kind in kinds and (cluster in ("", ref.cluster) or ref in beside)]

    def _enqueue_unready_again(self, cluster: str, kinds: Collection[str], early: Sequence[OrderRef]) -> None:
        """Signals the orders that may have been reconciled before their lists, and may have lost a child unnoticed."""
        beside = self._index.with_keystone_on(cluster) if cluster else ()
        unready = [ref for ref in beside if not self._index.is_ready(ref)]
        self._queue.add_to_backlog((), [ref for ref in (*unready, *early) if ref.kind in kinds])

    def _enqueue_ready(self, cluster: str, kinds: Collection[str], *, all_orders: bool) -> tuple[int, int]:
        """Adds to the backlog the cluster's Ready orders of these kinds that differ from the checkpoint.

        It adds all Ready orders if `all_orders` is set, or if the checkpoint is from another release. Returns the
        number of added orders and the number of Ready orders.
        """
        # Skip the orders on other clusters that are still being listed. The `run` call for each of those handles them.
        others = {name: waiting for name, waiting in self._listing.items() if name != cluster}
        ready = [
            ref
            for ref in self._dependent_orders(cluster, kinds)
            if self._index.is_ready(ref) and ref.kind not in others.get(ref.cluster, ())
        ]
        changed = self._checkpoint.changed(ready)
        trusts_checkpoint = self._checkpoint.is_current and not all_orders
        wanted = changed if trusts_checkpoint else ready
        self._queue.add_to_backlog(
            (), sorted(self._index.names.under_all_names(wanted), key=lambda ref: ref.workflow_id)
        )
        self._queue.prefer(changed)
        return len(wanted), len(ready)


async def _wait_for_first_lists(streams: Sequence[Stream], seconds: float) -> bool:
    """Waits until each stream has listed its kind or found it unserved. Returns False on a timeout."""
    try:
        async with asyncio.timeout(seconds):
            for stream in streams:
                await stream.answered.wait()
    except TimeoutError:
        return False
    return True
