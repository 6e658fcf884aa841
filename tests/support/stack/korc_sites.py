"""Two sites for one scenario: the fake K-ORC with the fake Keystone, and the real K-ORC with the real Keystone.

A scenario writes K-ORC's objects and calls `settle` after each step. The fake site runs first. It takes turns until
nothing changes, and records the objects' states. The real site waits for the same states, so it needs no pause that
could be too short. A watch records the states in between at both sites.

K-ORC reads its own writes from a cache, and may therefore repeat an earlier status. Only the first occurrence counts.
"""

import asyncio
import re
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from typing import Any

import yaml

from activities.api.kubernetes.kinds import SECRET
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone import korc
from deploy.local import kube
from deploy.local.keystone_api import KeystoneError
from deploy.local.parts import keystone, planes
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.fakes.keystone import ADMIN_PASSWORD, DOMAIN, SOMEBODY, Refused
from tests.support.fakes.korc import INSTALLED, FakeKorc
from tests.support.fakes.rules import V3
from tests.support.stack.gateway import gateway_before_keystone
from tests.support.stack.stage import SLACK, Stage, condition, unique
from tests.support.stack.watching import connected, recording
from tests.support.waiting import next_second, until

_KINDS = {kind.kind: kind for kind in INSTALLED if kind.kind != "RoleAssignment"}
"""K-ORC 2.6.0 has no RoleAssignment."""
_SHOWN = ("name", "type", "url", "enabled", "appliedPasswordRef")
"""The fields whose values are compared. Of the others, most of which are ids, only the presence is."""
_GONE = "gone"
_STEP_SECONDS = 10 * SLACK


class Site(ABC):
    """One namespace. Objects are called `Kind/name`, and all names in Keystone begin with `stem`.

    steps  the states of all objects after each step
    facts  what the scenario has found in Keystone
    """

    admin_password: Object
    """The `auth` of the administrator's password login."""

    def __init__(self, cluster: Cluster, stem: str, events: list[Object]) -> None:
        self.cluster, self.stem = cluster, stem
        self.steps: list[dict[str, str]] = []
        self.facts: list[tuple[str, object]] = []
        self._events = events

    # -- K-ORC's objects --------------------------------------------------------------------------------------------

    async def manage(self, title: str, login: str = "admin", **resource: object) -> None:
        await self._create(title, login, {"managementPolicy": "managed", "resource": resource})

    async def import_(self, title: str, login: str = "admin", **what: object) -> None:
        await self._create(title, login, {"managementPolicy": "unmanaged", "import": what})

    async def _create(self, title: str, login: str, spec: Object) -> None:
        kind, name = title.split("/")
        spec = {**spec, "cloudCredentialsRef": {"secretName": login, "cloudName": "admin"}}
        await self.cluster.create(_KINDS[kind], {"metadata": {"name": name, "namespace": self.stem}, "spec": spec})

    async def edit(self, title: str, **spec: object) -> None:
        kind, name = title.split("/")
        await self.cluster.patch(_KINDS[kind], self.stem, name, {"spec": spec})

    async def delete(self, *titles: str) -> None:
        for title in titles:
            kind, name = title.split("/")
            await self.cluster.delete(_KINDS[kind], self.stem, name, (await self._live(title))["metadata"]["uid"])

    async def id_of(self, title: str) -> str:
        return (await self._live(title))["status"]["id"]

    async def _live(self, title: str) -> Object:
        kind, name = title.split("/")
        live = await self.cluster.get(_KINDS[kind], self.stem, name)
        assert live is not None, f"{title} is gone"
        return live

    async def secret(self, name: str, **data: str) -> None:
        await self.cluster.apply(SECRET, planes.secret(self.stem, name, **data), force=True)

    @abstractmethod
    async def login(self, name: str, auth: Object) -> None:
        """Writes a Secret with a clouds.yaml."""

    # -- observations -----------------------------------------------------------------------------------------------

    @abstractmethod
    async def settle(self) -> None:
        """Ends a step once K-ORC has done all that it can."""

    def histories(self) -> dict[str, list[str]]:
        """The states of each object, in the order in which they first appeared."""
        found: dict[str, list[str]] = {}
        for title, state in map(_described, self._events):
            if state not in found.setdefault(title, []):
                found[title].append(state)
        return found

    def states(self) -> dict[str, str]:
        return dict(map(_described, self._events))

    async def note_row(self, kind: str, id_: str) -> None:
        row = await self._row(kind, id_)
        self.facts.append((kind, row and {key: row[key] for key in _SHOWN if key in row and row[key] != ""}))

    async def note_login(self, what: str, auth: Object) -> None:
        self.facts.append((f"{what} logs in", await self._accepts(auth)))

    # -- Keystone, by hand ------------------------------------------------------------------------------------------

    @abstractmethod
    async def add(self, kind: str, **fields: Any) -> str:
        """Returns the id. The fields have K-ORC's names, and a user may have a `password`."""

    @abstractmethod
    async def change(self, kind: str, id_: str, **fields: Any) -> None: ...

    @abstractmethod
    async def remove(self, kind: str, id_: str) -> None: ...

    @abstractmethod
    async def grant(self, user: str, project: str, role: str) -> None: ...

    @abstractmethod
    async def admin_credential(self, *, unrestricted: bool = False) -> Object:
        """The `auth` of a new application credential of the administrator. K-ORC has no token for it."""

    @abstractmethod
    def outage(self) -> AbstractAsyncContextManager[None]:
        """Within the block nothing listens at Keystone's port."""

    @abstractmethod
    def gateway(self, status: int) -> AbstractAsyncContextManager[None]:
        """Within the block a gateway answers every request with this status."""

    @abstractmethod
    async def _row(self, kind: str, id_: str) -> Object | None: ...

    @abstractmethod
    async def _accepts(self, auth: Object) -> bool: ...


class FakeSite(Site):
    admin_password = ADMIN_PASSWORD

    def __init__(self, cluster: FakeApiServer, stem: str, events: list[Object], version: str) -> None:
        super().__init__(cluster, stem, events)
        self._server, self._korc = cluster, FakeKorc(cluster, stem, version=version)
        self._keystone = self._korc.keystone

    async def login(self, name: str, auth: Object) -> None:
        await self.secret(name, clouds_yaml=yaml.safe_dump({"clouds": {"admin": {"auth": auth}}}))

    async def settle(self) -> None:
        version = 0
        while version != self._server.version:
            version = self._server.version
            await self._korc.turn()
        await asyncio.sleep(0.01)  # the watches run in this loop, and need no more than a turn of it
        self.steps.append(self.states())

    async def add(self, kind: str, **fields: Any) -> str:
        password = fields.pop("password", "")
        defaults = {"domainID": DOMAIN} if kind in ("User", "Project") else {}
        return self._keystone.create(kind, {"enabled": True, **defaults, **fields}, SOMEBODY, password)

    async def change(self, kind: str, id_: str, **fields: Any) -> None:
        self._keystone.update(id_, fields, SOMEBODY)

    async def remove(self, kind: str, id_: str) -> None:
        self._keystone.remove(id_)

    async def grant(self, user: str, project: str, role: str) -> None:
        fields = {"userID": user, "projectID": project, "roleID": self._keystone.id_of("Role", role)}
        self._keystone.create("RoleAssignment", fields, SOMEBODY)

    async def admin_credential(self, *, unrestricted: bool = False) -> Object:
        token = self._keystone.token_for(ADMIN_PASSWORD)
        fields = {
            "name": unique(self.stem),
            "userID": token.user,
            "projectID": token.project,
            "roles": [{"id": self._keystone.id_of("Role", "admin")}],
            "unrestricted": unrestricted,
        }
        id_ = self._keystone.create("ApplicationCredential", fields, SOMEBODY, "secret")
        return {"application_credential_id": id_, "application_credential_secret": "secret"}

    def outage(self) -> AbstractAsyncContextManager[None]:
        return self.gateway(None)

    @asynccontextmanager
    async def gateway(self, status: int | None) -> AsyncIterator[None]:
        self._keystone.up, self._keystone.gateway = False, status
        yield
        self._keystone.up, self._keystone.gateway = True, None

    async def _row(self, kind: str, id_: str) -> Object | None:
        row = self._keystone.rows.get(id_)
        return row.fields if row else None

    async def _accepts(self, auth: Object) -> bool:
        try:
            self._keystone.token_for(auth)
        except Refused:
            return False
        return True


class RealSite(Site):
    """`expected` are the steps of the fake site."""

    def __init__(
        self, cluster: Cluster, stem: str, events: list[Object], stage: Stage, expected: list[dict[str, str]]
    ) -> None:
        super().__init__(cluster, stem, events)
        self._stage, self._api, self._expected = stage, stage.keystone, expected
        self.exits = AsyncExitStack()
        self.admin_password = {**ADMIN_PASSWORD, "password": keystone.admin_password(stage.stack)}

    async def login(self, name: str, auth: Object) -> None:
        authority = keystone.authority_pair(self._stage.stack).certificate.read_text()
        await self.secret(name, clouds_yaml=self._document(auth), cacert=authority)

    def _document(self, auth: Object) -> str:
        cloud = {"auth": {"auth_url": keystone.auth_url(self._stage.stack), **auth}, "region_name": keystone.REGION}
        if "application_credential_id" in auth:
            cloud["auth_type"] = "v3applicationcredential"
        return yaml.safe_dump({"clouds": {"admin": cloud}})

    async def settle(self) -> None:
        expected = self._expected[len(self.steps)]
        with suppress(AssertionError):  # the comparison below shows the difference
            await until(self.states, lambda states: states == expected, _STEP_SECONDS, every=0.02)
        self.steps.append(self.states())
        assert self.steps[-1] == expected, f"the real K-ORC (left) differs from the fake after step {len(self.steps)}"

    async def add(self, kind: str, **fields: Any) -> str:
        defaults = {"domain_id": DOMAIN} if kind in ("User", "Project") else {}
        renamed = {key.replace("ID", "_id"): value for key, value in fields.items()}
        return (await self._api.create(f"{kind.lower()}s", **defaults, **renamed))["id"]

    async def change(self, kind: str, id_: str, **fields: Any) -> None:
        await self._api.request("PATCH", f"/{kind.lower()}s/{id_}", {kind.lower(): fields})
        await next_second()  # Keystone also revokes the tokens that it issues later in the same second

    async def remove(self, kind: str, id_: str) -> None:
        await self._api.delete(f"{kind.lower()}s", id_)

    async def grant(self, user: str, project: str, role: str) -> None:
        await self._api.assign(user, project, (await self._api.roles(role))[0]["id"])

    async def admin_credential(self, *, unrestricted: bool = False) -> Object:
        body = {"application_credential": {"name": unique(self.stem), "unrestricted": unrestricted}}
        made = (await self._api.request("POST", await self._admins_credentials(), body))["application_credential"]
        return {"application_credential_id": made["id"], "application_credential_secret": made["secret"]}

    async def _admins_credentials(self) -> str:
        (admin,) = await self._api.users(name="admin", domain=DOMAIN)
        return f"/users/{admin['id']}/application_credentials"

    def outage(self) -> AbstractAsyncContextManager[None]:
        return self._stage.without("keystone")

    @asynccontextmanager
    async def gateway(self, status: int) -> AsyncIterator[None]:
        """The gateway stays until the site ends, because its removal is a short outage."""
        gateway = await self.exits.enter_async_context(gateway_before_keystone(self._stage))
        with gateway.answering(status):
            yield

    async def _row(self, kind: str, id_: str) -> Object | None:
        try:
            return (await self._api.request("GET", f"/{kind.lower()}s/{id_}"))[kind.lower()]
        except KeystoneError as error:
            if error.status == 404:
                return None
            raise

    async def _accepts(self, auth: Object) -> bool:
        return await self._api.login_with(self._document(auth)) is not None

    async def clear(self) -> None:
        """Removes the objects without K-ORC's help, because a scenario may leave them unable to finish."""
        for kind in (*_KINDS.values(), SECRET):
            for live in (await self.cluster.list(kind, self.stem))["items"]:
                meta = live["metadata"]
                if await self.cluster.delete(kind, self.stem, meta["name"], meta["uid"]):
                    with suppress(ClusterError):  # K-ORC may have released it
                        await self.cluster.patch(kind, self.stem, meta["name"], {"metadata": {"finalizers": None}})
        await self._stage.delete("management", "namespaces", None, self.stem)
        for path in ("/users", "/projects", "/services", await self._admins_credentials()):
            for row in (await self._api.request("GET", path))[path.rpartition("/")[2]]:
                if row.get("name", "").startswith(self.stem):
                    await self._api.delete(path.removeprefix("/"), row["id"])


@asynccontextmanager
async def fake_site(stem: str, version: str) -> AsyncIterator[FakeSite]:
    server = FakeApiServer()
    if version == V3:
        server.lacks.clear()
    async with recording(server, _KINDS.values(), stem) as events:
        yield FakeSite(server, stem, events, version)


@asynccontextmanager
async def real_site(stage: Stage, fake: FakeSite) -> AsyncIterator[RealSite]:
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": fake.stem}}
    await kube.apply(stage.stack, "management", [namespace])
    async with (
        connected(stage.stack, "management") as cluster,
        recording(cluster, _KINDS.values(), fake.stem) as events,
    ):
        site = RealSite(cluster, fake.stem, events, stage, fake.steps)
        async with site.exits:
            try:
                yield site
            finally:
                await site.clear()


def _described(event: Object) -> tuple[str, str]:
    """The object's title, and all that a decision reads of its status, in one line."""
    live = event["object"]
    title, status = f"{live['kind']}/{live['metadata']['name']}", live.get("status") or {}
    if event["type"] == "DELETED":
        return title, _GONE

    parts = ["id" if status.get("id") else "no id"]
    resource, progressing = status.get("resource") or {}, condition(live, "Progressing")
    if progressing.get("message", "").startswith(korc.REFRESHING):
        # A repeated update shows the values from before or after it, by chance.
        parts.append("resource" if "name" in resource or "url" in resource else "no resource")
    else:
        shown = {key: resource[key] if key in _SHOWN else "..." for key in sorted(resource) if resource[key] != ""}
        parts.append(str(shown))
    for each in (condition(live, "Available"), progressing):
        if each:
            parts.append(f"{each['type']} {each['status']} {each['reason']} at {each['observedGeneration']}")
    if progressing:
        parts.append(_message_class(progressing["message"]))
    return title, ", ".join(parts)


def _message_class(message: str) -> str:
    """K-ORC's own sentences stay. The text of a failed request is reduced to what the product reads in it."""
    status, reason = korc.http_status(message), korc.classify_error(message)
    if status is None and reason is None:
        return " ".join(dict.fromkeys(message.splitlines()))
    action = re.match(r"providerClient authentication err|invalid configuration \w+ resource", message)
    is_login = re.search(r"\[POST \S+/auth/tokens\], but got 401\b", message) is not None
    return f"{action[0] if action else 'error'}: status {status}, class {reason}, refused login {is_login}"
