"""Finds the orders that changed while no watcher ran, so that a cold start signals them first.

The active replica stores a fingerprint of each order in a Lease. It covers the order, its children and its view of the
plane. The checkpoint only decides the sequence, because a cold start signals every order. It may be stale or lost.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from base64 import b64decode, b64encode
from collections import Counter
from collections.abc import Iterable
from itertools import chain

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from watcher.index.orders import Index
from watcher.queue.workqueue import WorkQueue
from workflows.api.kinds import LEASE
from workflows.reconcile.naming import WATCHER_LEASE
from workflows.reconcile.order import OrderRef

NAME = f"{WATCHER_LEASE}-checkpoint"
FINGERPRINTS = "c5c3.io/fingerprints"
SAVE_SECONDS = 60.0

_SIZE = 4
_MOST = 45_000
"""The number of fingerprints that fit the 256 KiB of an object's annotations."""

_log = logging.getLogger(__name__)


class Checkpoint:
    """The checkpoint in a namespace of the management cluster. Without a namespace none is kept."""

    def __init__(self, cluster: Cluster, namespace: str, index: Index, queue: WorkQueue) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._index = index
        self._queue = queue
        self._loaded = frozenset[bytes]()
        self._stored = ""
        self._changed: set[OrderRef] = set()

    async def load(self) -> None:
        try:
            lease = await self._cluster.get(LEASE, self._namespace, NAME) if self._namespace else None
            self._stored = (lease["metadata"].get("annotations") or {}).get(FINGERPRINTS, "") if lease else ""
            raw = b64decode(self._stored)
        except (ClusterError, ValueError) as error:
            _log.warning("starting without the checkpoint in Lease %s/%s: %s", self._namespace, NAME, error)
        else:
            self._loaded = frozenset(raw[at : at + _SIZE] for at in range(0, len(raw), _SIZE))

    def changed(self, orders: Iterable[OrderRef]) -> list[OrderRef]:
        """The orders that differ from the checkpoint, which may be all.

        Two guesses take turns at the front: the order with the latest write, and the order with the most unusual
        number of children for its kind, because a deletion leaves no write.
        """
        totals = {ref: self._index.tally.of(ref) for ref in orders}
        alike = Counter((ref.kind, total.objects) for ref, total in totals.items())
        changed = [ref for ref in totals if self._fingerprint(ref) not in self._loaded]
        self._changed.update(changed if self._loaded else ())
        latest = sorted(changed, key=lambda ref: -totals[ref].version)
        unusual = sorted(latest, key=lambda ref: alike[ref.kind, totals[ref].objects])
        return list(dict.fromkeys(chain.from_iterable(zip(latest, unusual, strict=True))))

    async def keep(self) -> None:
        """Stores the fingerprints whenever they have changed, at most once in `SAVE_SECONDS`."""
        saved = None
        while self._namespace:
            self._changed = set(filter(self._queue.in_backlog, self._changed))
            owed = self._changed | self._queue.unsent
            if (state := (self._index.tally.edits, owed)) != saved:
                try:
                    await self._save(ref for ref in self._index if ref not in owed)
                    saved = state
                except ClusterError as error:
                    _log.warning("the checkpoint is not stored, retrying in a minute: %s", error)
            await asyncio.sleep(SAVE_SECONDS)

    async def _save(self, orders: Iterable[OrderRef]) -> None:
        text = b64encode(b"".join(sorted(map(self._fingerprint, orders))[:_MOST])).decode()
        if text != self._stored:
            meta = {"name": NAME, "namespace": self._namespace, "annotations": {FINGERPRINTS: text}}
            await self._cluster.apply(LEASE, {"metadata": meta}, force=True)
            self._stored = text

    def _fingerprint(self, ref: OrderRef) -> bytes:
        own = f"{ref.workflow_id} {self._index.tally.of(ref).digest}".encode()
        return hashlib.blake2b(own + self._index.view(ref), digest_size=_SIZE).digest()
