"""A fake K-ORC for all kinds, with dependencies, adoption and passwords. A dictionary stands in for Keystone.

Like the real controller, it adopts by name and tags, deletes by them if it has no id, and renames a resource whose id
it has. It sends a password when the reference changes, but only records the first password of an adopted user. With
`newer` it looks up a vanished resource again, as versions after 2.6 do.
"""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any

from activities.cluster import Cluster, Object
from activities.errors import ClusterError
from tests.support.fakes.korc_by_hand import NOT_THERE, TAKEN, VANISHED, KorcByHand
from workflows.api.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_SERVICE,
    KORC_USER,
    SECRET,
    Kind,
)

KINDS = (KORC_DOMAIN, KORC_PROJECT, KORC_USER, KORC_ROLE, KORC_ROLE_ASSIGNMENT, KORC_SERVICE, KORC_ENDPOINT)
_REFERENCES = (
    ("domainRef", "Domain"),
    ("serviceRef", "Service"),
    ("defaultProjectRef", "Project"),
    ("projectRef", "Project"),
    ("roleRef", "Role"),
    ("userRef", "User"),
)
_NAMED = ("Project", "User", "Service")
Identity = tuple[str, ...]


class Keystone:
    """Resources by kind and identity, and the source Secret of each user's password."""

    def __init__(self) -> None:
        self.rows: dict[tuple[str, Identity], str] = {}
        self.passwords: dict[str, str] = {}
        self.tags: dict[str, list[str]] = {}

    def add(self, kind: str, *identity: str) -> str:
        """Adds a pre-existing resource. The identity of a user or project is (domain handle, name)."""
        return self.rows.setdefault((kind, identity), uuid.uuid4().hex)

    def of(self, kind: str) -> list[str]:
        return sorted(identity[-1] for each, identity in self.rows if each == kind)


class Korc:
    """One namespace's K-ORC. `of` gives manual control of one kind; `playing` reconciles all kinds."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self.keystone = Keystone()
        self.newer = False
        kinds = (*KINDS, KORC_APPLICATION_CREDENTIAL)
        self._hands = {kind.kind: KorcByHand(cluster, namespace, kind=kind) for kind in kinds}
        # An object may be gone by its turn. Waiting for it would hold up all others.
        self._automatic = {kind.kind: KorcByHand(cluster, namespace, kind=kind, waits=False) for kind in kinds}
        self._live: dict[tuple[str, str], Object] = {}
        self._secrets: set[str] = set()

    def of(self, kind: str) -> KorcByHand:
        return self._hands[kind]

    async def turn(self, kinds: Sequence[Kind]) -> None:
        """Reconciles the objects of these kinds once. Include the kinds that they refer to."""
        lists = await asyncio.gather(*(self._cluster.list(kind, self._namespace) for kind in kinds))
        found = {
            (kind.kind, item["metadata"]["name"]): item
            for kind, listed in zip(kinds, lists, strict=True)
            for item in listed["items"]
        }
        self._secrets = {name for kind, name in found if kind == SECRET.kind}
        self._live = {key: live for key, live in found.items() if key[0] != SECRET.kind}
        for (kind, _), live in self._live.items():
            await self._answer(kind, live)

    @asynccontextmanager
    async def playing(self) -> AsyncIterator[None]:
        changed = asyncio.Event()
        self._live.clear()
        tasks = [asyncio.create_task(self._subscribe(kind, changed)) for kind in (*KINDS, SECRET)]
        tasks.append(asyncio.create_task(self._play(changed)))
        try:
            yield
            if tasks[-1].done():
                tasks[-1].result()
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _subscribe(self, kind: Kind, changed: asyncio.Event) -> None:
        while True:
            with suppress(ClusterError):
                async for event in self._cluster.watch(kind, self._namespace, "", seconds=300):
                    name = event["object"]["metadata"].get("name")
                    if event["type"] == "BOOKMARK":
                        continue
                    if kind is SECRET:
                        (self._secrets.discard if event["type"] == "DELETED" else self._secrets.add)(name)
                    elif event["type"] == "DELETED":
                        self._live.pop((kind.kind, name), None)
                    else:
                        self._live[kind.kind, name] = event["object"]
                    changed.set()

    async def _play(self, changed: asyncio.Event) -> None:
        while True:
            await changed.wait()
            changed.clear()
            for kind, name in list(self._live):
                live = self._live.get((kind, name))
                if live is None or self._automatic[kind].outdated(live):
                    continue
                with suppress(ClusterError, AssertionError):
                    await self._answer(kind, live)

    async def _answer(self, kind: str, live: Object) -> None:
        hand, name, status = self._automatic[kind], live["metadata"]["name"], live.get("status") or {}
        managed = live["spec"].get("managementPolicy") != "unmanaged"
        by_id = (live["spec"].get("import") or {}).get("id")
        if by_id and not name.endswith("-probe"):
            return  # a foreign object, which the test handles
        identity = () if by_id else _identity(kind, live)
        if live["metadata"].get("deletionTimestamp"):
            detached = (live["spec"].get("managedOptions") or {}).get("onDelete") == "detach"
            if managed and not detached:
                self._delete(kind, status.get("id") or self._found_for(kind, identity, live))
            await hand.let_go(name)
            return
        conditions = status.get("conditions") or []
        progressing: Object = next((c for c in conditions if c["type"] == "Progressing"), {})
        if progressing.get("status") == "False" and progressing["observedGeneration"] == live["metadata"]["generation"]:
            return
        said = live["spec"].get("resource") or (live["spec"].get("import") or {}).get("filter") or {}
        if (missing := self._missing(said)) is not None:
            words = f"Waiting for {missing} to be created"
            if progressing.get("message") != words:
                await hand.waits_for(name, missing)
            return
        if by_id:
            if by_id in self.keystone.rows.values():
                await hand.available(name, by_id)
            else:
                await hand.terminal(name, NOT_THERE, "UnrecoverableError")
            return
        if not managed:
            id_ = self.keystone.rows.get((kind, identity))
            if id_ is not None:
                await hand.available(name, id_)
            elif not progressing or "externally" not in progressing["message"]:
                await hand.absent(name)
            return
        rows, id_ = self.keystone.rows, status.get("id")
        if id_ and kind in _NAMED and id_ not in rows.values():
            if not self.newer:
                await hand.terminal(name, VANISHED, "UnrecoverableError", id_=id_)
                return
            id_ = None
        id_ = id_ or self._found_for(kind, identity, live)
        existed, row = id_ is not None, (kind, identity)
        if kind in _NAMED and rows.get(row, id_) != id_:
            await self._refuse(hand, name, id_)
            return
        if id_ is None:
            id_ = self.keystone.add(kind, *identity)
            self.keystone.tags[id_] = said.get("tags") or []
        elif kind in _NAMED:
            for former in [each for each, known in rows.items() if known == id_]:
                del rows[former]
            rows[row] = id_
        resource: dict[str, Any] = {}
        if kind == "User":
            before, wanted = (status.get("resource") or {}).get("appliedPasswordRef"), said["passwordRef"]
            if before or not existed:
                self.keystone.passwords[id_] = wanted
            resource = {"appliedPasswordRef": wanted}
        # Report the generation that was processed. A newer one gets its own turn.
        await hand.available(name, id_, generation=live["metadata"]["generation"], resource=resource)

    async def _refuse(self, hand: KorcByHand, name: str, id_: str | None) -> None:
        """Reports a name conflict. An existing resource keeps its name."""
        if id_ is None:
            await hand.terminal(name, TAKEN)
            return
        called = next(identity[-1] for (_, identity), known in self.keystone.rows.items() if known == id_)
        available = ("True", "Success", "OpenStack resource is available")
        refused = ("False", "InvalidConfiguration", TAKEN.replace("creating", "updating"))
        await hand.say(name, available, refused, id_=id_, resource={"name": called})

    def _missing(self, said: Object) -> str | None:
        for field, kind in _REFERENCES:
            if (name := said.get(field)) and not _available(self._live.get((kind, name))):
                return f"{kind}/{name}"
        secret = said.get("passwordRef")
        return f"Secret/{secret}" if secret and secret not in self._secrets else None

    def _found_for(self, kind: str, identity: Identity, live: Object) -> str | None:
        """The resource that K-ORC would adopt or delete for an object without an id."""
        id_ = self.keystone.rows.get((kind, identity))
        tags = (live["spec"].get("resource") or {}).get("tags") or []
        return id_ if id_ is not None and set(tags) <= set(self.keystone.tags.get(id_, [])) else None

    def _delete(self, kind: str, id_: str | None) -> None:
        for row, known in list(self.keystone.rows.items()):
            if row[0] == kind and known == id_:
                del self.keystone.rows[row]


def _identity(kind: str, live: Object) -> Identity:
    said = live["spec"].get("resource") or (live["spec"].get("import") or {}).get("filter") or {}
    match kind:
        case "Service":
            return said["type"], said.get("name", live["metadata"]["name"])
        case "User" | "Project":
            return said["domainRef"], said.get("name", live["metadata"]["name"])
        case "Domain" | "Role":
            return (said["name"],)
        case _:
            return (live["metadata"]["name"],)


def _available(live: Object | None) -> bool:
    conditions = ((live or {}).get("status") or {}).get("conditions") or []
    return any(c["type"] == "Available" and c["status"] == "True" for c in conditions)
