"""The objects that one step has read. A read, a write or an event replaces an object only with a newer version."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from datetime import UTC, datetime

from activities.clients.kube.cluster import Object
from workflows.api.child import Child
from workflows.api.kinds import Kind
from workflows.reconcile.observed import ObjectKey, Observed, parse_child


class Cache:
    """Collects what the step reads, and hands it to decisions as an `Observed`, which describes most of the fields.

    changed          is set whenever an object is recorded or forgotten
    assumed_missing  the children that count as missing although they have not been read (`Projection.expect_missing`)
    should_record    returns False for an object that is not to be recorded
    """

    def __init__(
        self,
        uid: str,
        ids: Mapping[Kind, str],
        *,
        resync: bool = False,
        admin_ready_since: datetime | None = None,
        should_record: Callable[[Child], bool] | None = None,
    ) -> None:
        self.children: dict[ObjectKey, Child] = {}
        self.claims: dict[str, str] = {}
        self.absent: set[ObjectKey] = set()
        self.assumed_missing: set[ObjectKey] = set()
        self.missing_crds: set[Kind] = set()
        self.stranded: set[ObjectKey] = set()
        self.changed = asyncio.Event()
        self._deleted: set[str] = set()
        self._uid = uid
        self._ids = ids
        self._resync_at = datetime.now(UTC).replace(microsecond=0) if resync else None
        self._admin_ready_since = admin_ready_since
        self._should_record = should_record

    @property
    def observed(self) -> Observed:
        return Observed(
            children=dict(self.children),
            claims=dict(self.claims),
            absent=frozenset(self.absent),
            missing_crds=frozenset(self.missing_crds),
            stranded=frozenset(self.stranded),
            uid=self._uid,
            ids=self._ids,
            resync_at=self._resync_at,
            admin_ready_since=self._admin_ready_since,
            now=datetime.now(UTC),
        )

    def is_newer(self, key: ObjectKey, raw: Object) -> bool:
        """True unless this version or a later one is cached. Versions of one kind may be compared as numbers."""
        known = self.children.get(key)
        return known is None or int(raw["metadata"]["resourceVersion"]) > int(known.metadata.resource_version)

    def record(self, kind: Kind, raw: Object, *, partial: bool = False) -> None:
        """Caches the object unless it is outdated or deleted. `partial` is True if only its metadata was read."""
        meta = raw["metadata"]
        key = ObjectKey(kind, meta.get("namespace", ""), meta["name"])
        known = self.children.get(key)
        self.assumed_missing.discard(key)
        if meta.get("uid") in self._deleted:
            return
        adds_data = known is not None and known.partial and not partial
        if not (adds_data or self.is_newer(key, raw)):
            return
        child = parse_child(kind, raw, partial=partial)
        if self._should_record is None or self._should_record(child):
            self.children[key] = child
            self.changed.set()

    def record_absent(self, key: ObjectKey) -> None:
        self.assumed_missing.discard(key)
        self.absent.add(key)
        if self.children.pop(key, None) is not None:
            self.changed.set()

    def record_deleted(self, key: ObjectKey, uid: str) -> None:
        """Forgets the object with this uid for good, so that a late event does not bring it back."""
        self._deleted.add(uid)
        known = self.children.get(key)
        if known is not None and known.metadata.uid == uid:
            self.record_absent(key)
