"""Reads, watches and writes an order's children during one step.

A step loads children into a `Projection` and calls `drive` with its kind's pure decision function. `drive` performs the
requested writes, waits briefly for the controllers' events, and decides again. `workflows.reconcile` interprets the
children.

Events come from the watches that all steps share. Each subscription starts at the version of a list or of a write.
"""

from __future__ import annotations

import asyncio
import logging
import time
from base64 import b64decode
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import groupby, starmap
from typing import Any, NamedTuple, Protocol, Self, TypeVar

from temporalio.exceptions import ApplicationError

from activities.clients import slots
from activities.clients.errors import ChangedBack, ClusterError, Conflict, NotServed, doing
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.watches import Event
from activities.projection import claims
from activities.projection.guard import WriteGuard
from workflows.api.child import GROUP, KorcObject
from workflows.api.kinds import KINDS, SECRET, Kind
from workflows.keystone.child import Body, Seen, fingerprint, key, the, undeclared
from workflows.keystone.korc import unlatched
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks
from workflows.reconcile.payloads import TRANSPORT_RETRY_FAILED
from workflows.reconcile.verdict import Act, Write

_log = logging.getLogger(__name__)

LINGER_SECONDS = 6.0
"""How long a step waits for the next event after a write or an event.

K-ORC reacts in about a second, and an event received here saves a signal and a reconciliation.
"""

_MOST_WRITES = 12
"""Maximum rounds of writes in one step."""
_MOST_ALIKE = 3
"""Maximum consecutive rounds with identical writes. More mean that the writes are being reverted."""

_NO_VERSION = "1"
"""No object has this version. An apply that requires it creates a missing object and conflicts with an existing one."""


class _Place(NamedTuple):
    """The scope of one watch."""

    cluster: Cluster
    kind: str
    namespace: str


class _PresumedWrongly(Exception):
    """The creation of an object that was presumed absent has been refused."""


class Decided(Protocol):
    """The part of a decision that `Projection.drive` acts on."""

    @property
    def do(self) -> tuple[Write, ...]: ...

    @property
    def stays(self) -> bool: ...


D = TypeVar("D", bound=Decided)


class Projection:
    """One step's view of an order's children. Leaving the context ends its subscriptions.

    marks      identify the order's children
    guard      the write guard; without it the projection is read-only
    fill       adds the values to a Secret's body, which decisions must not receive
    elsewhere  the clusters of objects that are not on the management cluster, by `Kind` or `Kind/name`
    may_lack   kinds that count as empty if they are not served
    uid        the order's uid
    ids        the Keystone ids in the order's status, by the kind of their child
    resources  the kinds of children that `KINDS` lacks
    """

    def __init__(
        self,
        cluster: Cluster,
        ref: OrderRef,
        marks: Marks,
        guard: WriteGuard | None = None,
        fill: Callable[[Object], Object] = lambda body: body,
        elsewhere: Mapping[str, Cluster] | None = None,
        may_lack: Collection[str] = (),
        uid: str = "",
        ids: Mapping[str, str] | None = None,
        resources: Iterable[Kind] = (),
    ) -> None:
        self._cluster = cluster
        self._elsewhere = elsewhere or {}
        self._may_lack = may_lack
        self._ref = ref
        self._marks = marks
        self._guard = guard
        self._fill = fill
        self._uid = uid
        self._ids = dict(ids or {})
        self._resources = {**KINDS, **{each.kind: each for each in resources}}
        self.references: dict[str, list[Object]] = {}
        self._absent: set[str] = set()
        self._children: dict[str, KorcObject] = {}
        self._claims: dict[str, str] = {}
        self._unserved: set[str] = set()
        self._places: set[_Place] = set()
        self._since: dict[_Place, str] = {}
        self._presumed: dict[str, Body] = {}
        self._followed: set[str] = set()
        self._deleted: set[str] = set()
        self._secrets: set[tuple[str, str]] = set()
        self._secrets_since: dict[tuple[str, str], str] = {}
        self._changed_secrets: set[tuple[str, str]] = set()
        self._subscriptions: dict[_Place | tuple[str, str], Callable[[], None]] = {}
        self._moved = asyncio.Event()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for leave in self._subscriptions.values():
            leave()

    @property
    def seen(self) -> Seen:
        return Seen(
            children=dict(self._children),
            claims=dict(self._claims),
            unserved=frozenset(self._unserved),
            absent=frozenset(self._absent),
            references=self.references,
            uid=self._uid,
            ids=self._ids,
            now=datetime.now(UTC),
        )

    async def get(self, *bodies: Body) -> None:
        """Reads these objects by name, regardless of their owner."""
        await asyncio.gather(
            *(self._get(body["kind"], body["metadata"]["namespace"], body["metadata"]["name"]) for body in bodies)
        )

    async def presume_absent(self, *bodies: Body) -> None:
        """Replaces `get` for children that are unlikely to exist and that the step is about to create.

        Their creation fails if they exist. All of them are read then, and so are those that the step has not created
        when it ends. Use `get` for an object whose absence permits a write to another object.
        """
        if self._guard is None:
            await self.get(*bodies)
            return
        for body in bodies:
            name = key(body["kind"], body["metadata"]["namespace"], body["metadata"]["name"])
            if name not in self._children:
                self._presumed[name] = body
                self._absent.add(name)

    async def list(
        self, namespace: str, kinds: Iterable[str], *, any_owner: bool = False, contents: bool = False
    ) -> None:
        """Reads the objects of these kinds that carry the order's labels.

        any_owner  also read objects without these labels
        contents   read the data of Secrets, not only their metadata
        """
        await asyncio.gather(*(self._list(kind, namespace, any_owner=any_owner, contents=contents) for kind in kinds))

    async def held(self, namespace: str, names: Collection[str]) -> frozenset[str]:
        """The claims among `names` that the order holds."""
        holders = await asyncio.gather(*(claims.holder_of(self._cluster, namespace, name) for name in names))
        return frozenset(name for name, holder in zip(names, holders, strict=True) if holder == self._ref.workflow_id)

    def take(self, kind: str, raw: Object | None) -> None:
        """Adds an object that the caller has read."""
        if raw is not None:
            self._record(kind, raw)

    async def follow(self, kind: str, namespace: str, name: str = "") -> None:
        """Reads the order's objects of a kind, or the one with this name. A step that writes also watches them."""
        if self._guard is None or (name and kind == "Secret"):  # a watch returns no data of Secrets
            await (self._get(kind, namespace, name) if name else self.list(namespace, (kind,)))
            return
        await self._list(kind, namespace, name)
        self._followed.add(key(kind, namespace, name))
        self._subscribe(self._place(kind, namespace, name))
        if name and key(kind, namespace, name) not in self._children:
            self._absent.add(key(kind, namespace, name))

    def follow_secret(self, namespace: str, name: str) -> None:
        """In a step that writes, reads a Secret again whenever it changes. It need not carry the order's labels."""
        self._secrets.add((namespace, name))

    async def _preview(self, decide: Callable[[Seen], D]) -> D:
        """Decides without writing. Claims are read instead of taken, so that a collision is still reported."""
        decision = decide(self.seen)
        asked = [write for write in decision.do if write.act is Act.CLAIM]
        for write in asked:
            await self._read_claim(write)
        return decide(self.seen) if asked else decision

    async def drive(self, decide: Callable[[Seen], D]) -> D:
        """Decides and writes until no write is due, waiting briefly for the effect of each round."""
        if self._guard is None:
            return await self._preview(decide)
        try:
            decision = await self._drive(decide)
        except _PresumedWrongly:
            await self._read_presumed()
        else:
            if not await self._read_presumed():
                return decision
        return await self._drive(decide)

    async def _read_presumed(self) -> bool:
        """Reads the objects that are still presumed absent. True if one exists, or if its kind is not served."""
        presumed, self._presumed = self._presumed, {}
        self._absent -= presumed.keys()
        await self.get(*presumed.values())
        return not presumed.keys() <= self._absent

    async def _drive(self, decide: Callable[[Seen], D]) -> D:
        """Interim events extend the wait. They are decided on with the next other event, or at the end of the wait."""
        until, rounds, alike, waited, deferred = 0.0, 0, 0, False, False
        done: tuple[Write, ...] = ()
        decision = decide(seen := self.seen)
        while rounds < _MOST_WRITES:
            self._moved.clear()
            if decision.do:
                rounds, alike = rounds + 1, alike + 1 if decision.do == done else 1
                if alike > _MOST_ALIKE:
                    self._raise_changed_back(decision.do)
                await self._write(decision.do)
                done = decision.do
                until = self._lingering()
            elif decision.stays and await self._change(until):
                until, waited = self._lingering(), True
                if deferred := _only_interim(seen.children, self._children):
                    continue
            elif not deferred:
                if waited and not decision.stays:
                    slots.completed(self._controller)
                return decision
            decision, deferred = decide(seen := self.seen), False
        _log.warning("write limit of the step reached, continuing later", extra={"order": self._ref.workflow_id})
        return decision

    def _raise_changed_back(self, writes: Iterable[Write]) -> None:
        """Raises `ChangedBack` if the repeated writes include an apply."""
        for write in writes:
            live = self._children.get(key(write.kind, write.namespace, write.name))
            if write.act is Act.APPLY and live is not None:
                raise ChangedBack(
                    f"{the(write.body)} does not stay as it is written: {undeclared(live, write.body) or 'something'}"
                    f" was changed back {_MOST_ALIKE} times. An admission policy, or another controller, does that."
                )

    def _lingering(self) -> float:
        """The deadline for the next event, counted from now."""
        return time.monotonic() + min(LINGER_SECONDS, self._write_guard().left)

    # -- writes -------------------------------------------------------------------------------------------------

    async def _write(self, writes: Iterable[Write]) -> None:
        """Performs the writes in order. Consecutive creates or applies of one kind run concurrently.

        All of those finish before the first failure is raised. Claims are sequential, because two orders that want the
        same two identities could otherwise get one each.
        """
        for (act, _), alike in groupby(writes, key=lambda write: (write.act, write.kind)):
            if act not in (Act.CREATE, Act.APPLY):
                for write in alike:
                    await self._act(write)
                continue
            await self._write_guard().check()  # up front, or each concurrent write would read the order
            await side_by_side(*map(self._act, alike))

    async def _act(self, write: Write) -> None:
        with doing(write.doing):
            await self._perform(write)
        if write.log:
            self._log_write(write.log, write.kind, write.namespace, write.name)

    async def _perform(self, write: Write) -> None:
        await self._write_guard().check()
        kind, live = self._resources[write.kind], self._children.get(key(write.kind, write.namespace, write.name))
        match write.act:
            case Act.CLAIM:
                await self._claim(write)
            case Act.CREATE:
                await self._create(kind, write)
            case Act.APPLY:
                await self._apply(kind, write, live)
            case Act.DELETE if live is not None:
                await self._delete(kind, live, exact=write.exact)
            case Act.UNLATCH if live is not None:
                await self._unlatch(kind, live)
            case Act.PATCH if live is not None:
                await self._patch(kind, live, write.body, exact=write.exact)
                self._log_write("child changed", write.kind, live.metadata.namespace, write.name)
            case Act.DETACH if live is not None:
                await self._detach(kind, live, write.body.get("spec") or {})

    def _log_write(self, done: str, kind: str, namespace: str, name: str, level: int = logging.INFO) -> None:
        """Logs a write that had an effect."""
        _log.log(level, done, extra={"order": self._ref.workflow_id, "child": f"{kind} {namespace}/{name}"})

    async def _claim(self, write: Write) -> None:
        namespace = write.body["metadata"]["namespace"]
        labels = {**self._marks.labels, **write.body["metadata"].get("labels", {})}
        me = self._ref.workflow_id
        holder = await self._rival_of_all_spellings(write) or await claims.claim(
            self._cluster, namespace, write.name, me, labels
        )
        if holder is not None:
            self._claims[write.name] = holder
        if holder == me:
            self._log_write("identity claimed", "Lease", namespace, write.name)

    async def _read_claim(self, write: Write) -> None:
        namespace = write.body["metadata"]["namespace"]
        holder = await self._rival_of_all_spellings(write) or await claims.holder_of(
            self._cluster, namespace, write.name
        )
        if holder is not None:
            self._claims[write.name] = holder

    async def _rival_of_all_spellings(self, write: Write) -> str | None:
        """Another order whose claim, made by an earlier release, covers every spelling of the name."""
        folded = write.body.get("folded", write.name)
        if folded == write.name:
            return None
        holder = await claims.holder_of_all(self._cluster, write.body["metadata"]["namespace"], folded)
        return None if holder == self._ref.workflow_id else holder

    async def _create(self, kind: Kind, write: Write) -> None:
        """Creates the object. An existing object of that name is only read, regardless of its owner."""
        namespace = write.body["metadata"]["namespace"]
        try:
            self._written(write.kind, await self._at(write.kind, write.name).create(kind, self._fill(write.body)))
            self._log_write("child created", write.kind, namespace, write.name)
        except Conflict:
            await self._get(write.kind, namespace, write.name)

    async def _apply(self, kind: Kind, write: Write, live: KorcObject | None) -> None:
        body = self._fill(write.body)
        presumed = key(write.kind, write.namespace, write.name) in self._presumed
        if presumed or (live is not None and write.exact):
            version = live.metadata.resource_version if live else _NO_VERSION
            body = {**body, "metadata": {**body["metadata"], "resourceVersion": version}}
        try:
            made = await apply_onto(self._at(write.kind, write.name), kind, body, live.metadata.uid if live else None)
        except ClusterError as error:
            if presumed and (isinstance(error, Conflict | NotServed) or not error.passing):
                raise _PresumedWrongly from None
            raise
        self._written(write.kind, made)
        if live is None:
            self._log_write("child created", write.kind, body["metadata"]["namespace"], write.name)
        elif made["metadata"]["resourceVersion"] != live.metadata.resource_version:
            self._log_write("child changed", write.kind, body["metadata"]["namespace"], write.name)

    async def _delete(self, kind: Kind, child: KorcObject, *, exact: bool = False) -> None:
        """Deletes a child of the order.

        A managed child without an id is deleted only if it is unchanged since the decision. K-ORC deletes its resource
        by name, and may have started to create it in the meantime.

        exact  require any other child to be unchanged, too
        """
        meta = child.metadata
        if child.deleting or not self._marks.own(meta):
            return
        settled = child.status.id or child.spec.get("managementPolicy") != "managed"
        version = "" if settled and not exact else meta.resource_version
        left = await self._at(kind.kind, meta.name).delete(kind, meta.namespace, meta.name, meta.uid, version)
        if left is None:
            self._deleted.add(meta.uid)
            self._children.pop(key(kind.kind, meta.namespace, meta.name), None)
        else:
            self._written(kind.kind, left)
        if left is None or left["metadata"].get("deletionTimestamp"):
            self._log_write("child deleted", kind.kind, meta.namespace, meta.name)

    async def _unlatch(self, kind: Kind, child: KorcObject) -> None:
        """Clears `Progressing` so that K-ORC retries. A conflict is left to a later decision."""
        meta = child.metadata
        kept: list[dict[str, Any]] = [
            condition.model_dump(mode="json", by_alias=True, exclude_none=True)
            for condition in child.status.conditions
            if condition.type != "Progressing"
        ]
        body = {"metadata": {"resourceVersion": meta.resource_version}, "status": {"conditions": kept}}
        try:
            live = await self._cluster.patch(kind, meta.namespace, meta.name, body, sub="status")
        except ClusterError as error:
            if not error.passing and error.status != 404:
                raise ApplicationError(str(error), type=TRANSPORT_RETRY_FAILED, non_retryable=True) from None
            _log.info("a latched transport error is cleared later: %s", error, extra={"order": self._ref.workflow_id})
            await self._get(kind.kind, meta.namespace, meta.name)
            return
        self._log_write("latched transport error cleared", kind.kind, meta.namespace, meta.name)
        stamp = {"metadata": {"uid": meta.uid, "annotations": unlatched(child, datetime.now(UTC))}}
        try:
            live = await self._cluster.patch(kind, meta.namespace, meta.name, stamp)
        except ClusterError as error:
            _log.info("the clearing could not be stamped: %s", error, extra={"order": self._ref.workflow_id})
        self._written(kind.kind, live)

    async def _patch(self, kind: Kind, child: KorcObject, body: Object, *, exact: bool = False) -> None:
        """Patches the object with this uid, if it still exists.

        exact  fail if it has changed since it was read; otherwise concurrent changes are kept
        """
        meta = child.metadata
        only = {"uid": meta.uid, **({"resourceVersion": meta.resource_version} if exact else {})}
        body = {**body, "metadata": {**body.get("metadata", {}), **only}}
        try:
            live = await self._at(kind.kind, meta.name).patch(kind, meta.namespace, meta.name, body)
        except ClusterError as error:
            if error.status != 404 or isinstance(error, NotServed):
                raise
            self._children.pop(key(kind.kind, meta.namespace, meta.name), None)
        else:
            self._written(kind.kind, live)

    async def _detach(self, kind: Kind, child: KorcObject, more: Object) -> None:
        """Makes the child's controller keep the external resource when the child is deleted.

        more  further spec fields to set
        """
        meta, pushed = child.metadata, kind.kind == "PushSecret"
        spec = {"deletionPolicy": "None"} if pushed else {"managedOptions": {"onDelete": "detach"}}
        await self._patch(kind, child, {"spec": spec | more}, exact=True)
        done = (
            "detached a PushSecret whose store is gone: its data stays in OpenBao"
            if pushed
            else "detached a resource in Keystone that may not be the order's: it stays when the child is deleted"
        )
        self._log_write(done, kind.kind, meta.namespace, meta.name, logging.WARNING)

    def _at(self, kind: str, name: str = "") -> Cluster:
        return self._elsewhere.get(f"{kind}/{name}") or self._elsewhere.get(kind, self._cluster)

    def _place(self, kind: str, namespace: str, name: str) -> _Place:
        return _Place(self._at(kind, name), kind, namespace)

    def _write_guard(self) -> WriteGuard:
        if self._guard is None:
            raise ValueError("only a step that has a write guard writes")
        return self._guard

    # -- reads --------------------------------------------------------------------------------------------------

    async def _get(self, kind: str, namespace: str, name: str) -> None:
        if kind == "Secret":
            self._secrets_since[namespace, name] = self._at(kind, name).watches.position(SECRET, namespace)
        with self._unless_unserved(kind):
            raw = await self._at(kind, name).get(self._resources[kind], namespace, name)
            if raw is None:
                self._absent.add(key(kind, namespace, name))
                self._children.pop(key(kind, namespace, name), None)
            else:
                self._record(kind, raw)

    async def _list(
        self, kind: str, namespace: str, name: str = "", *, any_owner: bool = False, contents: bool = False
    ) -> None:
        """Unlike a get, a list of one name returns a version that is recent enough to start a watch."""
        labels, partial = None if any_owner or name else self._marks.labels, kind == "Secret" and not contents
        with self._unless_unserved(kind):
            found = await self._at(kind, name).list(
                self._resources[kind], namespace, labels=labels, name=name or None, metadata_only=partial
            )
            self._start_at(self._place(kind, namespace, name), found["metadata"]["resourceVersion"])
            if not found["items"] and self._children.pop(key(kind, namespace, name), None) is not None:
                self._moved.set()
            for item in found["items"]:
                self._record(kind, item, partial=partial)

    @contextmanager
    def _unless_unserved(self, kind: str) -> Iterator[None]:
        """Wraps a read. An unserved kind counts as empty if it is in `may_lack`."""
        try:
            yield
        except NotServed as error:
            if kind not in self._may_lack:
                raise
            self._unserved.add(kind)
            _log.debug("unserved kind treated as empty: %s", error, extra={"order": self._ref.workflow_id})

    def _written(self, kind: str, raw: Object) -> None:
        """Records a write's response."""
        meta = raw["metadata"]
        self._start_at(self._place(kind, meta["namespace"], meta["name"]), meta["resourceVersion"])
        self._record(kind, raw)

    def _start_at(self, place: _Place, version: str) -> None:
        """Makes a later subscription start at this version or before it."""
        self._since[place] = min(self._since.get(place, version), version, key=int)

    def _record(self, kind: str, raw: Object, *, partial: bool = False) -> None:
        """Records an object, unless it has been deleted, or this version or a newer one is already recorded."""
        meta = raw["metadata"]
        name = key(kind, meta.get("namespace", ""), meta["name"])
        known = self._children.get(name)
        completes = known is not None and known.partial and not partial
        if meta.get("uid") in self._deleted or not (completes or _newer(meta, known)):
            return
        child = child_of(raw).model_copy(update={"partial": True}) if partial else child_of(raw)
        self._presumed.pop(name, None)
        self._children[name] = child
        if self._marks.own(child.metadata):
            self._places.add(self._place(kind, child.metadata.namespace, child.metadata.name))
        self._moved.set()

    async def _change(self, until: float) -> bool:
        """Waits for an event of any observed kind. False on a timeout, or if `slots` does not allow the wait."""
        if until <= time.monotonic():
            return False
        places = [each for each in self._places if each.kind != "Secret" and each not in self._subscriptions]
        secrets = [each for each in self._secrets if each not in self._subscriptions]
        if places or secrets:
            subscribing = (*map(self._subscribe_to_children, places), *starmap(self._subscribe_to_secret, secrets))
            await self._optional(side_by_side(*subscribing), until)
        if not await slots.wait_for(self._controller, self._moved, until - time.monotonic()):
            return False
        while self._changed_secrets:
            await self._optional(self._get("Secret", *self._changed_secrets.pop()), self._lingering())
        return True

    async def _optional(self, read: Awaitable[object], until: float) -> None:
        """Awaits a read that only serves a wait. If it fails, a later reconciliation continues."""
        try:
            async with asyncio.timeout(until - time.monotonic()):
                await read
        except (ClusterError, TimeoutError) as error:
            _log.debug("a read during a wait failed: %s", error, extra={"order": self._ref.workflow_id})

    @property
    def _controller(self) -> str:
        """The backend that the step waits for. K-ORC counts once per plane, because each has its own Keystone."""
        planes = [namespace for _, kind, namespace in self._places if self._resources[kind].group == GROUP]
        return f"K-ORC in {min(planes)}" if planes else f"controllers of {self._ref.kind}"

    async def _subscribe_to_children(self, place: _Place) -> None:
        if place not in self._since:
            start = key(place.kind, place.namespace, "")
            names = [each.removeprefix(start) for each in self._children if each.startswith(start)]
            await side_by_side(*(self._list(place.kind, place.namespace, name) for name in names))
        self._subscribe(place)

    def _subscribe(self, place: _Place) -> None:
        """Subscribes to the order's objects of one kind, from the earliest recorded version."""
        cluster, kind, namespace = place

        def on_event(event: Event) -> None:
            raw, meta = event["object"], event["object"]["metadata"]
            name = key(kind, namespace, meta["name"])
            known = self._children.get(name)
            mine = name in self._followed or self._marks.labels.items() <= (meta.get("labels") or {}).items()
            mine = mine or (known is not None and self._marks.own(known.metadata))
            if mine and self._at(kind, meta["name"]) is cluster:
                if event["type"] == "DELETED":
                    self._forget(kind, raw)
                else:
                    self._record(kind, raw, partial=kind == "Secret")

        if (since := self._since.get(place)) and place not in self._subscriptions:
            self._subscriptions[place] = cluster.watches.subscribe(self._resources[kind], namespace, since, on_event)

    async def _subscribe_to_secret(self, namespace: str, name: str) -> None:
        """Marks the Secret for another read after each change, because events have only its metadata."""

        def on_event(event: Event) -> None:
            meta = event["object"]["metadata"]
            if meta["name"] == name and _newer(meta, self._children.get(key("Secret", namespace, name))):
                self._changed_secrets.add((namespace, name))
                self._moved.set()

        cluster, since = self._at("Secret", name), self._secrets_since.get((namespace, name))
        if not since:
            found = await cluster.list(SECRET, namespace, name=name, metadata_only=True)
            since = found["metadata"]["resourceVersion"]
            for item in found["items"]:
                on_event({"object": item})
        self._subscriptions[namespace, name] = cluster.watches.subscribe(SECRET, namespace, since, on_event)

    def _forget(self, kind: str, raw: Object) -> None:
        name = key(kind, raw["metadata"]["namespace"], raw["metadata"]["name"])
        known = self._children.get(name)
        if known is not None and known.metadata.uid == raw["metadata"]["uid"]:
            del self._children[name]
            self._moved.set()


def child_of(raw: Object) -> KorcObject:
    """The object as decisions receive it. A Secret's values are replaced by fingerprints."""
    if "data" in raw and raw.get("kind", "Secret") == "Secret":
        values = {key: b64decode(value) for key, value in (raw["data"] or {}).items()}
        raw = {**raw, "data": {key: fingerprint(value) for key, value in values.items()}}
    return KorcObject.model_validate(raw)


async def apply_onto(cluster: Cluster, kind: Kind, body: Object, uid: str | None) -> Object:
    """Applies to the object with this uid, or without force if none was read. Raises `Conflict` if it was replaced."""
    if uid is not None:
        body = {**body, "metadata": {**body["metadata"], "uid": uid}}
    return await cluster.apply(kind, body, force=uid is not None)


def _only_interim(before: Mapping[str, KorcObject], now: Mapping[str, KorcObject]) -> bool:
    """True if only finalizers have changed, or an id that K-ORC writes just before a child's first conditions."""

    def rest(child: KorcObject) -> object:
        meta = {**vars(child.metadata), "finalizers": (), "managed_fields": (), "resource_version": ""}
        status = {**vars(child.status), "id": child.status.conditions and child.status.id}
        return {**vars(child), "metadata": meta, "status": status}

    return before.keys() == now.keys() and all(
        child is before[name] or rest(child) == rest(before[name]) for name, child in now.items()
    )


def _newer(meta: Object, known: KorcObject | None) -> bool:
    """Compares resource versions numerically, which Kubernetes permits within one kind."""
    return known is None or int(meta["resourceVersion"]) > int(known.metadata.resource_version)
