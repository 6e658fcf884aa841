"""Writes the finalizer and the status of K-ORC's objects as a test dictates, in the form of version 2.6.0.

`FakeKorc.of` provides it. It lets a test choose K-ORC's results and their timing.
"""

import asyncio
import time
import uuid
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_ROLE, KORC_SERVICE, KORC_USER, Kind
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import _APPLY, Cluster, Object

ABSENT = "Waiting for OpenStack resource to be created externally"
REFUSED = (
    "invalid configuration creating resource: Post \"http://127.0.0.1:5000/v3/projects\": dial tcp 127.0.0.1:5000:"
    " connect: connection refused"
)  # fmt: skip
UNAUTHORIZED = (
    "providerClient authentication err: Expected HTTP response code [201 202] when accessing"
    " [POST http://127.0.0.1:5000/v3/auth/tokens], but got 401 instead:"
    " {\"error\":{\"code\":401,\"title\":\"Unauthorized\"}}"
)  # fmt: skip
NO_CONNECTION = (
    "providerClient authentication err: Post \"http://127.0.0.1:5000/v3/auth/tokens\": dial tcp 127.0.0.1:5000:"
    " connect: connection refused"
)  # fmt: skip
AMBIGUOUS = "found more than one matching OpenStack resource during import"
VANISHED = "resource has been deleted from OpenStack"
NOT_THERE = "referenced resource does not exist in OpenStack"
"""The message of an import by id that finds nothing."""
TAKEN = (
    "invalid configuration creating resource: Expected HTTP response code [201] when accessing"
    ' [POST http://127.0.0.1:5000/v3/projects], but got 409 instead: {"error":{"code":409,"title":"Conflict"}}'
)
_JOINS = (
    ("roleID", "roleRef", KORC_ROLE),
    ("userID", "userRef", KORC_USER),
    ("projectID", "projectRef", KORC_PROJECT),
    ("serviceID", "serviceRef", KORC_SERVICE),
)


@dataclass
class KorcStatus:
    """The objects of one kind in one namespace. Every method acts on the object of that name.

    on_available  receives each object that a test has declared available
    """

    cluster: Cluster
    namespace: str
    kind: Kind
    on_available: Callable[[Object], Awaitable[None]] | None = None

    @property
    def finalizer(self) -> str:
        return f"openstack.k-orc.cloud/{self.kind.kind.lower()}"

    async def get(self, name: str) -> Object | None:
        return await self.cluster.get(self.kind, self.namespace, name)

    async def there(self, name: str, seconds: float = 60) -> Object:
        """Waits until the object exists."""
        until = time.monotonic() + seconds
        while (found := await self.get(name)) is None:
            assert time.monotonic() < until, f"there is no {self.kind.kind} {self.namespace}/{name} after {seconds} s"
            await asyncio.sleep(0.02)
        return found

    async def notice(self, name: str) -> Object:
        """Adds the finalizer, which is always K-ORC's first action."""
        live = await self.there(name)
        finalizers = live["metadata"].get("finalizers") or []
        if self.finalizer in finalizers or live["metadata"].get("deletionTimestamp"):
            return live
        return await self.guard(live, [self.finalizer])

    async def absent(self, name: str) -> Object:
        """Reports that an import found nothing."""
        return await self.say(name, ("False", "Progressing", ABSENT), ("True", "Progressing", ABSENT))

    async def available(
        self,
        name: str,
        id_: str | None = None,
        *,
        generation: int | None = None,
        resource: dict[str, Any] | None = None,
    ) -> Object:
        """Reports that the imported or managed resource exists. An existing id is kept."""
        id_ = id_ or ((await self.there(name)).get("status") or {}).get("id")
        live = await self.say(
            name,
            ("True", "Success", "OpenStack resource is available"),
            ("False", "Success", "OpenStack resource is up to date"),
            id_=id_ or uuid.uuid4().hex,
            generation=generation,
            resource=resource,
        )
        if self.on_available:
            await self.on_available(live)
        return live

    async def waits_for(self, name: str, what: str) -> Object:
        words = f"Waiting for {what} to be created"
        return await self.say(name, ("False", "Progressing", words), ("True", "Progressing", words))

    async def transient(self, name: str, words: str) -> Object:
        return await self.say(name, ("False", "TransientError", words), ("True", "TransientError", words))

    async def terminal(
        self, name: str, words: str, reason: str = "InvalidConfiguration", *, id_: str | None = None
    ) -> Object:
        available = "Unknown" if id_ else "False"
        return await self.say(name, (available, reason, words), ("False", reason, words), id_=id_)

    async def say(
        self,
        name: str,
        available: tuple[str, str, str],
        progressing: tuple[str, str, str],
        *,
        id_: str | None = None,
        generation: int | None = None,
        resource: dict[str, Any] | None = None,
    ) -> Object:
        """Writes both conditions: (status, reason, message) each, by a forced apply of the status as K-ORC does it."""
        live = await self.notice(name)
        status_: dict[str, Any] = {"conditions": conditions(live, available, progressing, generation)}
        before_ = live.get("status") or {}
        known = id_ or before_.get("id")
        if known and self.kind.kind != "RoleAssignment":
            status_ |= {"id": known}
        if known:
            status_ |= {"resource": {**(before_.get("resource") or {}), **await self._found(live), **(resource or {})}}
        body = {
            "apiVersion": self.kind.api_version,
            "kind": self.kind.kind,
            "metadata": {"name": name, "namespace": self.namespace},
            "status": status_,
        }
        return await self._apply(name, body, "status")

    async def let_go(self, name: str) -> None:
        """Completes the deletion by removing only K-ORC's finalizer."""
        live = await self.get(name)
        if live is None:
            return
        with suppress(ClusterError):
            await self.guard(live, [])

    async def guard(self, live: Object, finalizers: list[str]) -> Object:
        """Applies these finalizers. This replaces K-ORC's earlier ones and keeps those of other managers."""
        meta = {key: live["metadata"][key] for key in ("name", "namespace", "uid")}
        body = {"apiVersion": self.kind.api_version, "kind": self.kind.kind}
        return await self._apply(meta["name"], {**body, "metadata": {**meta, "finalizers": finalizers}})

    async def _apply(self, name: str, body: Object, sub: str | None = None) -> Object:
        return await self.cluster._request(
            "PATCH", self.kind, self.namespace, name, sub=sub, body=body,
            query={"fieldManager": f"{self.finalizer}controller/{sub or 'finalizer'}", "force": "true"},
            content_type=_APPLY,
        )  # fmt: skip

    async def _found(self, live: Object) -> dict[str, Any]:
        """The fields of the resource's status that are read."""
        match self.kind.kind:
            case "RoleAssignment":
                return await self._joined(live)
            case "Endpoint" if "import" in live["spec"]:
                return {}  # the caller supplies what the import has found
            case "Endpoint":
                wanted = live["spec"]["resource"]
                said = {"interface": wanted["interface"], "url": wanted["url"], "enabled": True}
                return {**said, **await self._joined(live)}
            case "Service":
                return {"name": _wanted(live), "type": "t", "enabled": True}
            case "ApplicationCredential":
                return {"name": _wanted(live), "projectID": "0" * 32}
            case "Domain" | "Role":
                return {"name": _wanted(live)}
            case _:
                return {"name": _wanted(live), "domainID": "default", "enabled": True}

    async def _joined(self, live: Object) -> dict[str, str]:
        """The ids of the referenced objects, where they have one."""
        said, ids = live["spec"].get("resource") or {}, {}
        for field_, ref, kind in _JOINS:
            other = await self.cluster.get(kind, self.namespace, said[ref]) if ref in said else None
            if id_ := ((other or {}).get("status") or {}).get("id"):
                ids[field_] = id_
        return ids


def _wanted(live: Object) -> str:
    spec = live["spec"]
    name = (spec.get("resource") or {}).get("name") or ((spec.get("import") or {}).get("filter") or {}).get("name")
    return str(name or live["metadata"]["name"])


def conditions(
    live: Object, available: tuple[str, str, str], progressing: tuple[str, str, str], generation: int | None = None
) -> list[Object]:
    """Both conditions from (status, reason, message). The time of a condition changes with any of its fields."""
    before = {each["type"]: each for each in (live.get("status") or {}).get("conditions") or []}
    observed = live["metadata"]["generation"] if generation is None else generation
    made = []
    for type_, (status, reason, message) in (("Available", available), ("Progressing", progressing)):
        new = {"type": type_, "status": status, "reason": reason, "message": message, "observedGeneration": observed}
        old = before.get(type_, {})
        same = {key: old.get(key) for key in new} == new
        since = old["lastTransitionTime"] if same else datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        made.append({**new, "lastTransitionTime": since})
    return made
