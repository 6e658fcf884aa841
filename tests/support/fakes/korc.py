"""A model of Keystone and of each K-ORC version's rules for adoption, deletion and terminal errors."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from activities.cluster import Cluster, Object
from activities.errors import ClusterError
from tests.support.fakes.rules import BROKEN_ENDS, FOLLOWED_BY, MADE_ANEW, MAIN
from workflows.api.kinds import (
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

_ORDERED = (KORC_DOMAIN, KORC_ROLE, KORC_PROJECT, KORC_USER, KORC_SERVICE, KORC_ENDPOINT, KORC_ROLE_ASSIGNMENT)
_PARTS = ("RoleAssignment", "Endpoint")
_NAMED = ("Project", "User", "Service")
_REFERENCES = {"domainRef": "Domain", "serviceRef": "Service", "defaultProjectRef": "Project", "projectRef": "Project",
               "roleRef": "Role", "userRef": "User"}  # fmt: skip
_REFUSED = "Post \"http://127.0.0.1:5000/v3\": dial tcp 127.0.0.1:5000: connect: connection refused"  # fmt: skip


class Broken(Exception):
    """No answer from Keystone."""


class Taken(Exception):
    """Keystone answers 409."""


@dataclass
class Resource:
    """A Keystone resource.

    maker  the K-ORC object that it was made for, or the person who made it
    """

    kind: str
    maker: str
    fields: dict[str, Any]


@dataclass
class Keystone:
    """Resources by id.

    trespasses  changes and deletions that did not come from the resource's maker
    """

    rows: dict[str, Resource] = field(default_factory=dict)
    up: bool = True
    trespasses: list[str] = field(default_factory=list)
    _made: int = 0

    def list(self, kind: str, wanted: Mapping[str, Any]) -> list[str]:
        self._answer()
        return [id_ for id_, row in self.rows.items() if row.kind == kind and _matches(row.fields, wanted)]

    def create(self, kind: str, fields: dict[str, Any], maker: str) -> str:
        self._answer()
        unique = {key: fields.get(key) for key in ("name", "domainID")}
        if kind in ("Project", "User", "Domain", "Role") and self.list(kind, unique):
            raise Taken(f"{kind} {fields['name']} exists")
        self._made += 1
        self.rows[f"{kind.lower()}-{self._made}"] = Resource(kind, maker, fields)
        return f"{kind.lower()}-{self._made}"

    def update(self, id_: str, fields: dict[str, Any], by: str) -> None:
        self._answer()
        row = self.rows[id_]
        self._note("changes", id_, by)
        unique = {key: fields.get(key) for key in ("name", "domainID")}
        if row.kind in ("Project", "User") and set(self.list(row.kind, unique)) - {id_}:
            raise Taken(f"{row.kind} {fields['name']} exists")
        row.fields = fields

    def delete(self, id_: str, by: str) -> None:
        """Cascades to a user's roles and a service's endpoints."""
        self._answer()
        self._note("deletes", id_, by)
        del self.rows[id_]
        for part in [each for each, row in self.rows.items() if row.kind in _PARTS and id_ in row.fields.values()]:
            del self.rows[part]

    def _note(self, does: str, id_: str, by: str) -> None:
        row = self.rows[id_]
        if by != row.maker:
            self.trespasses.append(f"{by} {does} {row.kind} {row.fields.get('name')!r}, made by {row.maker}")

    def _answer(self) -> None:
        if not self.up:
            raise Broken(_REFUSED)


@dataclass
class Korc:
    """One namespace's K-ORC of one version. `act` reconciles every object once."""

    cluster: Cluster
    namespace: str
    keystone: Keystone
    version: str
    _logged_in: bool = True

    def follows(self, rule: str) -> bool:
        return self.version in FOLLOWED_BY[rule]

    def restart(self) -> None:
        """Drops the cached token."""
        self._logged_in = False

    async def act(self) -> None:
        for kind in _ORDERED:
            for live in (await self.cluster.list(kind, self.namespace))["items"]:
                with suppress(ClusterError):  # lost a race; the next turn retries
                    await self._reconcile(kind, live)

    async def _reconcile(self, kind: Kind, live: Object) -> None:
        """An object's turn: generic/reconciler/controller.go."""
        deleting = bool(live["metadata"].get("deletionTimestamp"))
        progressing = _condition(live, "Progressing")
        done = progressing.get("status") == "False"
        if not deleting and done and progressing["observedGeneration"] == live["metadata"]["generation"]:
            return
        try:
            if not await self._log_in(kind, live):
                return
            if deleting:
                await self._delete(kind, live)
            else:
                await self._create_or_update(kind, live)
        except Broken as error:
            await self._say(kind, live, "True", "TransientError", str(error))
        except Taken as error:
            await self._say(kind, live, "False", "InvalidConfiguration", f"invalid configuration: {error}")

    async def _log_in(self, kind: Kind, live: Object) -> bool:
        secret = live["spec"]["cloudCredentialsRef"]["secretName"]
        if await self.cluster.get(SECRET, self.namespace, secret) is None:
            await self._say(kind, live, "True", "Progressing", f"Waiting for Secret/{secret} to be created")
            return False
        if not self._logged_in and not self.keystone.up:
            raise Broken(f"providerClient authentication err: {_REFUSED}")
        self._logged_in = True
        return True

    async def _create_or_update(self, kind: Kind, live: Object) -> None:
        live = await self._finalized(kind, live)
        id_, managed = _id(live), live["spec"].get("managementPolicy", "managed") == "managed"
        if id_ and id_ not in self._there(id_):
            if managed and self.follows(MADE_ANEW):
                await self.cluster.patch(kind, self.namespace, _name(live), {"status": {"id": None}}, sub="status")
                await self._say(
                    kind, live, "True", "Progressing", "OpenStack resource was deleted externally", gone=True
                )
                return
            words = "resource has been deleted from OpenStack"
            await self._say(kind, live, "False", "UnrecoverableError", words)
            return
        if not id_:
            id_ = await self._found(kind, live) if not managed else await self._adopted_or_created(kind, live)
        if not id_:
            return
        fields = await self._fields(kind, live) if managed else None
        password = (live["spec"].get("resource") or {}).get("passwordRef")
        applied = ((live.get("status") or {}).get("resource") or {}).get("appliedPasswordRef", password)
        if fields is not None and (self.keystone.rows[id_].fields != fields or password != applied):
            try:
                self.keystone.update(id_, fields, _maker(kind, live))
            except Broken as error:
                await self._broken(kind, live, error, "updating", id_)
                return
        await self._say(kind, live, "False", "Success", "OpenStack resource is up to date", id_=id_)

    async def _found(self, kind: Kind, live: Object) -> str:
        """The result of an import."""
        asked = live["spec"]["import"]
        if "id" in asked:
            if asked["id"] in self._there(asked["id"]):
                return str(asked["id"])
            await self._say(kind, live, "False", "UnrecoverableError", "referenced resource does not exist in OpenStack")  # noqa: E501  # fmt: skip
            return ""
        wanted = await self._resolved(kind, live, asked["filter"])
        found = None if wanted is None else self._listed(kind, wanted)
        if found is not None and len(found) > 1:
            words = "found more than one matching OpenStack resource during import"
            await self._say(kind, live, "False", "InvalidConfiguration", words)
        elif found is not None and not found:
            words = "Waiting for OpenStack resource to be created externally"
            await self._say(kind, live, "True", "Progressing", words)
        return found[0] if found is not None and len(found) == 1 else ""

    async def _adopted_or_created(self, kind: Kind, live: Object) -> str:
        fields = await self._fields(kind, live)
        if fields is None:
            return ""
        if len(found := self._listed(kind, _adoptable(kind, fields))) > 1:
            words = "found more than one matching OpenStack resource during adoption"
            await self._say(kind, live, "False", "InvalidConfiguration", words)
            return ""
        try:
            return found[0] if found else self.keystone.create(kind.kind, fields, _maker(kind, live))
        except Broken as error:
            await self._broken(kind, live, error, "creating")
            return ""

    async def _broken(self, kind: Kind, live: Object, error: Broken, doing: str, id_: str = "") -> None:
        if self.follows(BROKEN_ENDS):
            words = f"invalid configuration {doing} resource: {error}"
            await self._say(kind, live, "False", "InvalidConfiguration", words, id_=id_)
        else:
            await self._say(kind, live, "True", "TransientError", str(error), id_=id_)

    async def _delete(self, kind: Kind, live: Object) -> None:
        """generic/reconciler/resource_actions.go, DeleteResource."""
        mine, there = _finalizer(kind), live["metadata"].get("finalizers") or []
        if mine not in there:
            return
        id_ = _id(live)
        found = self._there(id_) if id_ else []
        if user := await self._used_by(kind, live):
            await self._say(kind, live, "True", "Progressing", f"Waiting for {user} to be deleted")
            return
        if others := [each for each in there if each != mine]:
            await self._say(kind, live, "True", "Progressing", f"Waiting for finalizer {others[0]}")
            return
        detached = (live["spec"].get("managedOptions") or {}).get("onDelete") == "detach"
        if live["spec"].get("managementPolicy", "managed") == "managed" and not detached:
            if not id_ and (fields := await self._fields(kind, live, quiet=True)) is not None:
                found = self._listed(kind, _adoptable(kind, fields))
            for each in found:
                self.keystone.delete(each, _maker(kind, live))
        await self._apply_finalizers(kind, live, [])

    async def _used_by(self, kind: Kind, live: Object) -> str:
        """A managed object that refers to this one."""
        for other in _ORDERED:
            for each in (await self.cluster.list(other, self.namespace))["items"]:
                said = each["spec"].get("resource") or {}
                if any(_REFERENCES.get(key) == kind.kind and value == _name(live) for key, value in said.items()):
                    return f"{other.kind}/{_name(each)}"
        return ""

    def _there(self, id_: str) -> list[str]:
        if not self.keystone.up:
            raise Broken(_REFUSED)
        return [id_] if id_ in self.keystone.rows else []

    def _listed(self, kind: Kind, wanted: Mapping[str, Any]) -> list[str]:
        """A list that fails reads as an empty one."""
        try:
            return self.keystone.list(kind.kind, wanted)
        except Broken:
            return []

    async def _fields(self, kind: Kind, live: Object, *, quiet: bool = False) -> dict[str, Any] | None:
        """The declared resource, or None while a dependency is pending."""
        said = dict(live["spec"].get("resource") or {})
        if kind.kind in _NAMED:
            said = {"name": _name(live), "description": "", "enabled": True, **said}
        if kind is KORC_PROJECT:
            said.setdefault("tags", [])
        secret = said.pop("passwordRef", "")
        if secret and await self.cluster.get(SECRET, self.namespace, secret) is None:
            if not quiet:
                await self._say(kind, live, "True", "Progressing", f"Waiting for Secret/{secret} to be created")
            return None
        return await self._resolved(kind, live, said, quiet=quiet)

    async def _resolved(
        self, kind: Kind, live: Object, said: Mapping[str, Any], *, quiet: bool = False
    ) -> dict[str, Any] | None:
        """With ids in place of names of other objects."""
        ids: dict[str, Any] = {}
        for key, value in said.items():
            other = _REFERENCES.get(key)
            if other is None:
                ids[key] = value
                continue
            there = await self.cluster.get(next(k for k in _ORDERED if k.kind == other), self.namespace, value)
            if there is None or _condition(there, "Available").get("status") != "True":
                if not quiet:
                    await self._say(kind, live, "True", "Progressing", f"Waiting for {other}/{value} to be created")
                return None
            ids[key.removesuffix("Ref") + "ID"] = _id(there)
        return ids

    async def _finalized(self, kind: Kind, live: Object) -> Object:
        if _finalizer(kind) in (live["metadata"].get("finalizers") or []):
            return live
        return await self._apply_finalizers(kind, live, [_finalizer(kind)])

    async def _apply_finalizers(self, kind: Kind, live: Object, finalizers: list[str]) -> Object:
        meta = {"name": _name(live), "namespace": self.namespace, "uid": live["metadata"]["uid"]}
        body = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {**meta, "finalizers": finalizers}}
        query = {"fieldManager": f"{_finalizer(kind)}-finalizer", "force": "true"}
        return await self.cluster._request(
            "PATCH", kind, self.namespace, _name(live), body=body, query=query,
            content_type="application/apply-patch+yaml",
        )  # fmt: skip

    async def _say(
        self, kind: Kind, live: Object, progressing: str, reason: str, words: str, *, id_: str = "", gone: bool = False
    ) -> None:
        """Both conditions, as generic/status/conditions.go composes them."""
        known = "" if gone else id_ or _id(live)
        final = progressing == "False" and reason != "Success"
        available = "True" if id_ else "Unknown" if known and not (final and self.version == MAIN) else "False"
        about = ("Success", "OpenStack resource is available") if available == "True" else (reason, words)
        said = (("Available", available, *about), ("Progressing", progressing, reason, words))
        conditions = []
        for type_, status, why, message in said:
            condition = {"type": type_, "status": status, "reason": why, "message": message,
                         "observedGeneration": live["metadata"]["generation"]}  # fmt: skip
            old = _condition(live, type_)
            same = {key: old.get(key) for key in condition} == condition
            now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
            conditions.append({**condition, "lastTransitionTime": old["lastTransitionTime"] if same else now})
        said_of: Object = {"conditions": conditions}
        if id_:
            password = (live["spec"].get("resource") or {}).get("passwordRef")
            resource = {**self.keystone.rows[id_].fields, **({"appliedPasswordRef": password} if password else {})}
            said_of |= {"resource": resource} if kind is KORC_ROLE_ASSIGNMENT else {"id": id_, "resource": resource}
        await self.cluster.patch(kind, self.namespace, _name(live), {"status": said_of}, sub="status")


def _adoptable(kind: Kind, fields: Mapping[str, Any]) -> dict[str, Any]:
    """The filter with which the kind's actuator lists before it creates."""
    by: Mapping[str, tuple[str, ...]] = {
        "Project": ("name", "domainID", "tags"), "User": ("name", "domainID"), "Service": ("name", "type"),
        "Endpoint": ("serviceID", "interface", "url"),
    }  # fmt: skip
    return {key: fields[key] for key in by.get(kind.kind, fields) if key in fields}


def _matches(fields: Mapping[str, Any], wanted: Mapping[str, Any]) -> bool:
    """Compares names as MariaDB does. The resource may have additional tags."""
    fold: Callable[[Any], Any] = lambda value: value.lower() if isinstance(value, str) else value  # noqa: E731
    for key, value in wanted.items():
        if key == "tags":
            if not set(value) <= set(fields.get("tags") or []):
                return False
        elif fold(fields.get(key)) != fold(value):
            return False
    return True


def _maker(kind: Kind, live: Object) -> str:
    return f"{kind.kind} {_name(live)}"


def _name(live: Object) -> str:
    return str(live["metadata"]["name"])


def _id(live: Object) -> str:
    return str((live.get("status") or {}).get("id") or "")


def _finalizer(kind: Kind) -> str:
    return f"{kind.group}/{kind.kind.lower()}"


def _condition(live: Object, type_: str) -> Object:
    conditions = (live.get("status") or {}).get("conditions") or []
    return next((each for each in conditions if each["type"] == type_), {})
