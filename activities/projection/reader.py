"""Reads objects into a step's cache, each from its own cluster, and notes the versions at which watches can start."""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import NamedTuple

from activities.clients.errors import NotServed
from activities.clients.kube.cluster import ClusterReader, Object
from activities.clients.kube.other_planes import list_in_plane_namespaces
from activities.projection import claims
from activities.projection.cache import Cache
from workflows.api.kinds import SECRET, Kind
from workflows.reconcile.observed import ObjectKey

_log = logging.getLogger(__name__)

Elsewhere = Mapping[Kind | tuple[Kind, str], ClusterReader]
"""The clusters of objects that are not on the management cluster: by kind, or by kind and name."""


class WatchScope(NamedTuple):
    """What one watch covers: a kind in one namespace of one cluster."""

    cluster: ClusterReader
    kind: Kind
    namespace: str


class Reader:
    """Reads objects for one step, and records them in its cache.

    labels          select the order's children
    optional_kinds  kinds that count as empty if they are not served
    since           for each scope, a version after which no change has been missed
    secrets_since   the same for each Secret that was read by name; empty if no version is known
    """

    def __init__(
        self,
        management: ClusterReader,
        elsewhere: Elsewhere,
        cache: Cache,
        labels: Mapping[str, str],
        optional_kinds: Collection[Kind],
    ) -> None:
        self.management = management
        self.cache = cache
        self.since: dict[WatchScope, str] = {}
        self.secrets_since: dict[ObjectKey, str] = {}
        self._elsewhere = elsewhere
        self._labels = labels
        self._optional_kinds = optional_kinds

    def cluster_of(self, key: ObjectKey) -> ClusterReader:
        return self._elsewhere.get((key.kind, key.name)) or self._elsewhere.get(key.kind, self.management)

    def scope_of(self, key: ObjectKey) -> WatchScope:
        return WatchScope(self.cluster_of(key), key.kind, key.namespace)

    async def get(self, key: ObjectKey) -> None:
        cluster = self.cluster_of(key)
        if key.kind == SECRET:
            self.secrets_since[key] = cluster.watches.position(SECRET, key.namespace)
        with self._tolerate_missing_crd(key.kind):
            raw = await cluster.get(*key)
            if raw is None:
                self.cache.record_absent(key)
            else:
                self.cache.record(key.kind, raw)

    async def get_beside_planes(self, key: ObjectKey) -> None:
        """Reads the object, and those of the same name in the namespaces of the other planes."""
        found = await list_in_plane_namespaces(self.management, key.kind, key.namespace, name=key.name)
        if not any(raw["metadata"]["namespace"] == key.namespace for raw in found):
            self.cache.record_absent(key)
        for raw in found:
            self.cache.record(key.kind, raw)

    async def get_claim(self, key: ObjectKey) -> None:
        """Records the holder of a claim, or that its Lease does not exist."""
        holder = await claims.holder_of(self.management, key.namespace, key.name)
        if holder is None:
            self.cache.record_absent(key)
        else:
            self.cache.claims[key.name] = holder

    async def list(self, key: ObjectKey, *, any_owner: bool = False, contents: bool = False) -> None:
        """Reads the order's objects of the key's kind into the cache, or only one if the key has a name.

        Unlike `get`, it also records a resource version from which a watch can start.
        """
        labels = None if any_owner or key.name else self._labels
        partial = key.kind == SECRET and not contents
        with self._tolerate_missing_crd(key.kind):
            listed = await self.cluster_of(key).list(
                key.kind, key.namespace, labels=labels, name=key.name or None, metadata_only=partial
            )
            self._note_version(key, listed)
            if key.name and not listed["items"]:
                self.cache.record_absent(key)
            for item in listed["items"]:
                self.cache.record(key.kind, item, partial=partial)

    def record_write(self, key: ObjectKey, response: Object) -> None:
        """Records a write's response."""
        self._note_version(key, response)
        self.cache.record(key.kind, response)

    def _note_version(self, key: ObjectKey, response: Object) -> None:
        scope = self.scope_of(key)
        version = response["metadata"]["resourceVersion"]
        self.since[scope] = min(self.since.get(scope, version), version, key=int)

    @contextmanager
    def _tolerate_missing_crd(self, kind: Kind) -> Iterator[None]:
        try:
            yield
        except NotServed as error:
            if kind not in self._optional_kinds:
                raise
            self.cache.missing_crds.add(kind)
            _log.debug("kind is not installed, treating it as empty: %s", error)
