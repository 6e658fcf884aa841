"""An in-memory API server with the features the product needs: versions, finalizers, preconditions, field owners.

It sits behind `Cluster` and receives the product's real requests. Stored objects are never mutated, so a later write
does not change the result of a read.
"""

import asyncio
import re
import time
import uuid
from bisect import bisect_right
from collections import defaultdict
from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import lru_cache, reduce
from operator import itemgetter
from typing import Any, cast, override

from activities.api.kubernetes.kinds import KORC_REGION, Kind
from activities.clients.errors import ClusterError, Conflict, NotServed
from activities.clients.kube.cluster import Cluster, Object, selector
from activities.clients.kube.transport import Transport
from tests.support import read_only

Place = tuple[str, str, str]
"""A kind's plural, a namespace and a name."""
Path = tuple[str, ...]
Leaves = dict[Path, Any]
"""An object as the values of its fields."""

_IDENTITY = ("name", "namespace", "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp",
             "managedFields")  # fmt: skip
_KEYED = {"finalizers": lambda item: item, "ownerReferences": lambda item: item["uid"]}
"""Metadata lists whose items are owned separately."""


def plural_of(kind: Kind) -> str:
    """K-ORC and the topology operator both have `users`."""
    return f"{kind.plural}.{kind.group}" if kind.group == "rabbitmq.com" else kind.plural


@dataclass
class Reads:
    """What a client has read: single objects, and the plural, namespace and query of each list."""

    places: set[Place] = field(default_factory=set)
    lists: list[tuple[str, str | None, Mapping[str, str]]] = field(default_factory=list)


class FakeApiServer(Cluster):
    """An initially empty API server.

    objects    the stored objects, by place
    version    grows with every change
    lacks      the kinds that it does not serve; at first Region, like the real servers of the tests
    recording  collects the reads while it is set
    """

    def __init__(self, name: str = "") -> None:
        super().__init__(name, cast(Transport, None))
        self.objects: dict[Place, Object] = {}
        self._owned: dict[Place, dict[tuple[str, str], set[Path]]] = {}
        self._events: defaultdict[str, list[tuple[int, str, Place, Object]]] = defaultdict(list)
        self._kind_moved: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)
        self.version = 100
        self.recording: Reads | None = None
        self.lacks: set[Kind] = {KORC_REGION}
        self._deleted_namespaces: set[str] = set()
        self._moved = asyncio.Event()

    @override
    async def close(self) -> None:
        await self.watches.close()

    @override
    async def _request(
        self,
        method: str,
        kind: Kind,
        namespace: str | None,
        name: str | None = None,
        *,
        sub: str | None = None,
        body: Object | None = None,
        query: Mapping[str, str] | None = None,
        content_type: str | None = None,
        accept: str = "application/json",
        path: str = "",
    ) -> Object:
        if kind in self.lacks:
            raise NotServed(f"{method} {kind.plural}", 404, "NotServed", "the kind is not served")
        query, body = query or {}, body or {}
        if method != "GET" and "dryRun" not in query:
            read_only.note_write(f"{method} {kind.kind} {name or ''}")
        manager = query.get("fieldManager", "somebody")
        if name is None and method in ("GET", "DELETE"):
            found = self._select(kind, namespace, query)
            if self.recording:
                self.recording.places.update(place for place, _ in found)
                self.recording.lists.append((plural_of(kind), namespace, query))
            if method == "GET":
                partial = "PartialObjectMetadata" in accept
                items = [_partial(live) if partial else live for _, live in found]
                return {"metadata": {"resourceVersion": str(self.version)}, "items": items}
            for place, _ in found:
                self._delete(place, {})
            return {"kind": "Status"}
        place = (plural_of(kind), namespace or "", name or _named(body))
        live = self.objects.get(place)
        if self.recording:
            self.recording.places.add(place)
        if method not in ("GET", "DELETE") and self._is_in_deleted_namespace(place):
            raise ClusterError(f"{method} {'/'.join(place)}", 404, "NotFound", f'namespaces "{namespace}" not found')
        if method == "POST":
            if live is not None:
                raise Conflict(f"creating {'/'.join(place)}", 409, "AlreadyExists", "it exists")
            return self._create(kind, place, body, (manager, "Update"))
        if method == "PATCH" and "apply" in (content_type or "") and sub is None:
            if "dryRun" in query:
                _check_mutable(live or {}, body)
                return body
            return self._apply(kind, place, body, manager, force=query["force"] == "true")
        if live is None:
            raise ClusterError(f"{method} {'/'.join(place)}", 404, "NotFound", "it does not exist")
        match method:
            case "GET":
                return live
            case "DELETE":
                return self._delete(place, body.get("preconditions") or {}, body.get("propagationPolicy", ""))
            case "PUT":
                changed = {**body, "status": live["status"]} if "status" in live else body
            case _ if sub == "status":
                said = _merged(live.get("status"), body["status"])
                changed = {**live, "status": said or {}}
            case _:
                changed = _merged(live, {key: value for key, value in body.items() if key != "status"})
        self._check(place, live, body.get("metadata") or {})
        if "dryRun" in query:
            _check_mutable(live, changed)
            return changed
        if method == "PATCH" and (entries := (body.get("metadata") or {}).get("managedFields")):
            self._owned[place] = {(each["manager"], each["operation"]): _paths(each["fieldsV1"]) for each in entries}
            return self._store(place, changed, (manager, "Update"), owners_changed=True)
        return self._store(place, changed, (manager, "Update"))

    @override
    async def watch(
        self,
        kind: Kind,
        namespace: str | None,
        resource_version: str,
        *,
        labels: Mapping[str, str] | None = None,
        name: str | None = None,
        seconds: int,
        idle_timeout: float = 70.0,
        metadata_only: bool = False,
    ) -> AsyncGenerator[Object]:
        query = {"labelSelector": selector(labels or {}), "fieldSelector": f"metadata.name={name}" if name else ""}
        at, until = int(resource_version or self.version), time.monotonic() + seconds
        if not resource_version:
            for _, live in self._select(kind, namespace, query):
                yield {"type": "ADDED", "object": _partial(live) if metadata_only else live}
        while (left := until - time.monotonic()) > 0:
            moved, events = self._kind_moved[plural_of(kind)], self._events[plural_of(kind)]
            first = bisect_right(events, at, key=itemgetter(0))
            for version, type_, place, live in events[first:]:
                at = version
                if namespace in (None, place[1]) and _selected(live, query):
                    yield {"type": type_, "object": _partial(live) if metadata_only else live}
            try:
                async with asyncio.timeout(left):
                    await moved.wait()
            except TimeoutError:
                return

    def has_changed(self, reads: Reads, since: int) -> bool:
        """True if one of the reads would have another result than at that version."""
        for plural, events in self._events.items():
            for _, _, place, live in events[bisect_right(events, since, key=itemgetter(0)) :]:
                queries = (query for kind, space, query in reads.lists if kind == plural and space in (None, place[1]))
                if place in reads.places or any(_selected(live, query) for query in queries):
                    return True
        return False

    # -- storage -------------------------------------------------------------------------------------------------

    def put_back(self, kind: Kind, saved: Object) -> None:
        """Stores an absent object as a snapshot of etcd has it, with its uid, generation, status and managers."""
        meta = saved["metadata"]
        place = (plural_of(kind), meta["namespace"], meta["name"])
        self.version += 1
        self._owned[place] = {
            (each["manager"], each["operation"]): _paths(each["fieldsV1"]) for each in meta["managedFields"]
        }
        self.objects[place] = {**saved, "metadata": {**meta, "resourceVersion": str(self.version)}}
        self._tell("ADDED", place, self.objects[place])

    def _is_in_deleted_namespace(self, place: Place) -> bool:
        """A namespace is deleted as if by force, so its objects stay. One that was never created counts as present."""
        return place[1] in self._deleted_namespaces and ("namespaces", "", place[1]) not in self.objects

    def _select(self, kind: Kind, namespace: str | None, query: Mapping[str, str]) -> list[tuple[Place, Object]]:
        plural = plural_of(kind)
        return [
            (place, live)
            for place, live in self.objects.items()
            if place[0] == plural and namespace in (None, place[1]) and _selected(live, query)
        ]

    def _create(self, kind: Kind, place: Place, body: Object, manager: tuple[str, str]) -> Object:
        meta = {key: value for key, value in body["metadata"].items() if key not in _IDENTITY and value}
        meta |= {"name": place[2], "namespace": place[1], "uid": str(uuid.UUID(int=self.version)), "generation": 1,
                 "creationTimestamp": _now()}  # fmt: skip
        made = {key: value for key, value in body.items() if key != "status"}
        return self._store(
            place, {**made, "apiVersion": kind.api_version, "kind": kind.kind, "metadata": meta}, manager
        )

    def _store(self, place: Place, body: Object, manager: tuple[str, str], *, owners_changed: bool = False) -> Object:
        """Stores the object. An unchanged object keeps its version."""
        live = self.objects.get(place)
        _check_mutable(live or {}, body)
        before, after = _leaves(live or {}), _leaves(body)
        changed = {path for path, value in after.items() if before.get(path, _leaves) != value}
        if live is not None and not changed and before.keys() <= after.keys() and not owners_changed:
            return live
        owned = self._owned.setdefault(place, {})
        for paths in owned.values():
            paths.difference_update(changed, before.keys() - after.keys())
        owned.setdefault(manager, set()).update(changed)
        self.version += 1
        entries = live["metadata"].get("managedFields", ()) if live else ()
        times = {(each["manager"], each["operation"]): each.get("time") for each in entries} | {manager: _now()}
        meta = {**body["metadata"], "resourceVersion": str(self.version), "managedFields": _fields(owned, times)}
        if live is not None:
            was = live["metadata"]
            meta |= {key: was[key] for key in ("uid", "creationTimestamp", "deletionTimestamp") if key in was}
            newer = any(path[0] not in ("metadata", "status") for path in changed | (before.keys() - after.keys()))
            meta["generation"] = was["generation"] + newer
        stored = self.objects[place] = {**body, "metadata": meta}
        if meta.get("deletionTimestamp") and not meta.get("finalizers"):
            self._remove(place)
        else:
            self._tell("MODIFIED" if live else "ADDED", place, stored)
        return stored

    def _apply(self, kind: Kind, place: Place, body: Object, manager: str, *, force: bool) -> Object:
        """Removes fields that the manager no longer declares, unless another manager also owns them."""
        live, me = self.objects.get(place), (manager, "Apply")
        if live is None:
            if (body.get("metadata") or {}).get("uid"):
                raise Conflict(f"applying {'/'.join(place)}", 409, "Conflict", "another object has the name, or none")
            return self._create(kind, place, body, me)
        self._check(place, live, body["metadata"])
        owned, said, wanted = self._owned[place], _leaves(live), _leaves(body)
        others = set[Path]().union(*(paths for owner, paths in owned.items() if owner != me))
        if not force and any(path in others and said.get(path) != value for path, value in wanted.items()):
            raise Conflict(f"applying {'/'.join(place)}", 409, "Conflict", "others have set what differs")
        dropped = owned.get(me, set()) - wanted.keys() - others
        after = {path: value for path, value in said.items() if path not in dropped} | wanted
        owned[me] = set(wanted)
        whole = {"apiVersion": kind.api_version, "kind": kind.kind, **_whole(after)}
        identity = {key: value for key, value in live["metadata"].items() if key in _IDENTITY}
        return self._store(place, {**whole, "metadata": {**whole.get("metadata", {}), **identity}}, me)

    def _delete(self, place: Place, only: Mapping[str, str], propagation: str = "") -> Object:
        live = self.objects[place]
        self._check(place, live, only)
        meta = live["metadata"]
        if propagation == "Foreground":
            meta = {**meta, "finalizers": [*meta.get("finalizers", []), "foregroundDeletion"]}
        if not meta.get("finalizers"):
            self._remove(place)
            return {"kind": "Status"}
        if meta.get("deletionTimestamp"):
            return live
        self.version += 1
        meta = {**meta, "deletionTimestamp": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
                "generation": meta["generation"] + 1, "resourceVersion": str(self.version)}  # fmt: skip
        self.objects[place] = {**live, "metadata": meta}
        self._tell("MODIFIED", place, self.objects[place])
        return self.objects[place]

    def _remove(self, place: Place) -> None:
        live = self.objects.pop(place)
        self._owned.pop(place, None)
        if place[0] == "namespaces":
            self._deleted_namespaces.add(place[2])
        self.version += 1
        meta = {**live["metadata"], "resourceVersion": str(self.version)}
        self._tell("DELETED", place, {**live, "metadata": meta})

    def _check(self, place: Place, live: Object, only: Mapping[str, Any]) -> None:
        if any(only.get(key, live["metadata"][key]) != live["metadata"][key] for key in ("uid", "resourceVersion")):
            raise Conflict(f"writing {'/'.join(place)}", 409, "Conflict", "it is not what was read")

    def _tell(self, type_: str, place: Place, live: Object) -> None:
        self._events[place[0]].append((int(live["metadata"]["resourceVersion"]), type_, place, live))
        if watched := self._kind_moved.pop(place[0], None):
            watched.set()
        self._moved.set()
        self._moved = asyncio.Event()

    async def keep_collecting(self) -> None:
        """Collects the garbage after every change, until it is cancelled."""
        while True:
            moved = self._moved
            self.collect()
            await moved.wait()

    def collect(self) -> None:
        """One round of garbage collection.

        Objects that lost all owners are deleted, and the others lose their references to missing owners. In a
        foreground deletion, blocking dependents go before their owner (Kubernetes,
        pkg/controller/garbagecollector/garbagecollector.go).
        """
        alive = {live["metadata"]["uid"]: live["metadata"] for live in self.objects.values()}
        blocking = set[str]()
        for place, live in list(self.objects.items()):
            owners = live["metadata"].get("ownerReferences") or []
            existing = [owner for owner in owners if owner["uid"] in alive]
            if owners and not existing:
                self._delete(place, {})
            elif existing != owners:
                meta = {**live["metadata"], "ownerReferences": existing}
                self._store(place, {**live, "metadata": meta}, ("collector", "Update"))
            for owner in owners:
                going = "foregroundDeletion" in (alive.get(owner["uid"], {}).get("finalizers") or [])
                if going and owner.get("blockOwnerDeletion"):
                    blocking.add(owner["uid"])
                    if place in self.objects:
                        self._delete(place, {})
        for place, live in list(self.objects.items()):
            meta = live["metadata"]
            if "foregroundDeletion" in (meta.get("finalizers") or []) and meta["uid"] not in blocking:
                kept = [each for each in meta["finalizers"] if each != "foregroundDeletion"]
                self._store(place, {**live, "metadata": {**meta, "finalizers": kept}}, ("collector", "Update"))


def _check_mutable(live: Object, changed: Object) -> None:
    if live.get("immutable") and live.get("data") != changed.get("data"):
        cause = "data: Forbidden: field is immutable when `immutable` is set"
        raise ClusterError(f"writing {live['metadata']['name']}", 422, "Invalid", cause)


def _named(body: Object) -> str:
    meta = body["metadata"]
    return str(meta.get("name") or f"{meta['generateName']}{uuid.uuid4().hex[:5]}")


def _partial(live: Object) -> Object:
    return {key: live[key] for key in ("apiVersion", "kind", "metadata")}


def _selected(live: Object, query: Mapping[str, str]) -> bool:
    if "labelSelector" not in query and "fieldSelector" not in query:
        return True
    labels = live["metadata"].get("labels") or {}
    requirements = re.findall(r"(?:\(.*?\)|[^,])+", query.get("labelSelector", ""))
    if not all(_meets(labels, requirement) for requirement in requirements):
        return False
    for each in filter(None, query.get("fieldSelector", "").split(",")):
        path, operator, wanted = re.split("(!?=)", each, maxsplit=1)
        value = reduce(lambda found, key: found.get(key) if isinstance(found, dict) else None, path.split("."), live)
        if ((value or "") == wanted) != (operator == "="):
            return False
    return True


def _meets(labels: Mapping[str, str], requirement: str) -> bool:
    """True if the labels meet one requirement of a selector: `key`, `!key`, `key=value` or `key in (a,b)`."""
    if among := re.fullmatch(r"(\S+) in \((.*)\)", requirement):
        return labels.get(among[1]) in among[2].split(",")
    if requirement.startswith("!"):
        return requirement[1:] not in labels
    key, exact, value = requirement.partition("=")
    return key in labels and (not exact or labels[key] == value)


def _merged(live: Any, patch: Any) -> Any:
    """A JSON merge patch (RFC 7396)."""
    if isinstance(patch, tuple):
        return list(patch)  # as after a trip through JSON
    if not isinstance(patch, Mapping):
        return patch
    old = dict(live) if isinstance(live, Mapping) else {}
    for key, value in patch.items():
        if value is None:
            old.pop(key, None)
        else:
            old[key] = _merged(old.get(key), value)
    return old


def _leaves(body: Object) -> Leaves:
    """An object's fields, except those that identify it."""
    meta = {key: value for key, value in (body.get("metadata") or {}).items() if key not in _IDENTITY}
    for key in _KEYED.keys() & meta.keys():
        meta[key] = {_KEYED[key](item): [item] for item in meta[key] or []}
    return _walk({key: value for key, value in body.items() if key not in ("apiVersion", "kind")} | {"metadata": meta})


def _walk(value: Mapping[str, Any], path: Path = ()) -> Leaves:
    leaves: Leaves = {}
    for key, each in value.items():
        if type(each) is not str and isinstance(each, Mapping) and each:  # the check for a Mapping is slow
            leaves |= _walk(each, (*path, key))
        else:
            leaves[*path, key] = each
    return leaves


def _whole(leaves: Leaves) -> Object:
    whole: Object = {}
    for path, value in leaves.items():
        at = whole
        for key in path[:-1]:
            at = at.setdefault(key, {})
        # An empty mapping is a leaf too. It is shared with the stored object, so it must not be filled.
        at[path[-1]] = at.get(path[-1], {}) if value == {} else value
    meta = whole.get("metadata") or {}
    for key in _KEYED.keys() & meta.keys():
        meta[key] = [item for items in meta[key].values() for item in items]
    return whole


def _now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _fields(owned: Mapping[tuple[str, str], set[Path]], times: Mapping[tuple[str, str], str | None]) -> list[Object]:
    """`metadata.managedFields`. `times` has each manager's last write."""
    return [
        {"manager": by[0], "operation": by[1], "time": times.get(by) or _now(), "fieldsV1": _tree(frozenset(paths))}
        for by, paths in owned.items()
    ]


@lru_cache(maxsize=1024)
def _tree(paths: frozenset[Path]) -> Object:
    """The `fieldsV1` of these paths. Stored objects can share it, because they are never mutated."""
    fields: Object = {}
    for path in paths:
        at = fields
        for above, key in zip(("", *path), path, strict=False):
            at = at.setdefault(f'v:"{key}"' if above == "finalizers" else f"f:{key}", {})
    return fields


def _paths(fields: Object) -> set[Path]:
    """The fields in one entry of `metadata.managedFields`."""
    return {tuple(key[2:].strip('"') for key in path) for path in _walk(fields)}
