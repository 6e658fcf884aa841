"""Finds the orders that changed while no watcher ran, so that a start signals no other Ready order.

The active replica stores a fingerprint of each order in a Lease. It covers everything whose event would signal the
order. An order that still awaits a signal is left out, so a stale or lost checkpoint only causes more signals.

The Lease also names the release that wrote it. Another release replaces every order's run, the changed ones first.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from base64 import b64decode, b64encode
from collections import Counter
from collections.abc import Callable, Iterable, Set
from itertools import chain

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from watcher.index.orders import OrderIndex
from watcher.queue.workqueue import WorkQueue
from workflows.api.kinds import LEASE
from workflows.reconcile.naming import CHECKPOINT_LEASE
from workflows.reconcile.order import OrderRef

NAME = CHECKPOINT_LEASE
FINGERPRINTS = "c5c3.io/fingerprints"
RELEASE = "c5c3.io/release"
SAVE_SECONDS = 60.0

_SIZE = 4
_MOST = 45_000
"""The number of fingerprints that fit the 256 KiB of an object's annotations."""

_log = logging.getLogger(__name__)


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
