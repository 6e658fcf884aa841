"""A Keystone client with which tests and the demonstration verify the product's results.

It never reads from Kubernetes, so it cannot agree with the product by accident. TLS is verified against the instance's
authority.
"""

import secrets
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from types import TracebackType
from typing import Any, Self

import aiohttp
import yaml

from deploy.local.part import Stack
from deploy.local.parts import keystone
from deploy.local.services import reachable

Object = dict[str, Any]


class KeystoneError(Exception):
    """Keystone answered with an error; `status` is its HTTP status."""

    def __init__(self, method: str, path: str, status: int, message: str) -> None:
        super().__init__(f"Keystone returned {status} for {method} {path}: {message}")
        self.status = status


class KeystoneAPI:
    """A session as the admin. Use it with `async with`; a token is fetched when one is needed."""

    def __init__(self, stack: Stack) -> None:
        self._stack = stack
        self._url = keystone.auth_url(stack)
        self._token: str | None = None

    async def __aenter__(self) -> Self:
        tls = ssl.create_default_context(cafile=str(keystone.authority_pair(self._stack).certificate))
        timeout = aiohttp.ClientTimeout(total=30)
        self._session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=tls), timeout=timeout)
        return self

    async def __aexit__(self, *_: type[BaseException] | BaseException | TracebackType | None) -> None:
        await self._session.close()

    async def projects(self, name: str | None = None, domain: str | None = None) -> list[Object]:
        """Projects, by name as Keystone compares names, and by domain id."""
        return await self._list("projects", name=name, domain_id=domain)

    async def users(self, name: str | None = None, domain: str | None = None) -> list[Object]:
        """Users, likewise."""
        return await self._list("users", name=name, domain_id=domain)

    async def groups(self, name: str | None = None, domain: str | None = None) -> list[Object]:
        """Groups, likewise."""
        return await self._list("groups", name=name, domain_id=domain)

    async def roles(self, name: str | None = None) -> list[Object]:
        """Roles of no domain."""
        return await self._list("roles", name=name)

    async def domains(self, name: str | None = None) -> list[Object]:
        return await self._list("domains", name=name)

    async def services(self, name: str | None = None, type: str | None = None) -> list[Object]:
        """Services of the catalog."""
        return await self._list("services", name=name, type=type)

    async def endpoints(self, service: str | None = None) -> list[Object]:
        """Endpoints of the catalog, by service id."""
        return await self._list("endpoints", service_id=service)

    async def assignments(
        self, user: str | None = None, project: str | None = None, role: str | None = None
    ) -> list[Object]:
        """Role assignments, all by id."""
        filters = {"user.id": user, "scope.project.id": project, "role.id": role}
        return await self._list("role_assignments", **filters)

    async def create(self, collection: str, **fields: object) -> Object:
        """Creates a fixture: `create("projects", name="billing", domain_id="default")`."""
        kind = collection.removesuffix("s")
        return dict((await self.request("POST", f"/{collection}", {kind: fields}))[kind])

    async def ensure_role(self, name: str) -> None:
        """Creates the role unless it exists."""
        if not await self.roles(name):
            await self.create("roles", name=name)

    async def delete(self, collection: str, id: str) -> None:
        """Deletes the object if it exists. Keystone requires a domain to be disabled first."""
        try:
            if collection == "domains":
                await self.request("PATCH", f"/domains/{id}", {"domain": {"enabled": False}})
            await self.request("DELETE", f"/{collection}/{id}")
        except KeystoneError as error:
            if error.status != 404:
                raise

    async def assign(self, user: str, project: str, role: str) -> None:
        """Gives a user a role on a project, all by id."""
        await self.request("PUT", f"/projects/{project}/users/{user}/roles/{role}")

    @asynccontextmanager
    async def member_of(self, group: str) -> AsyncIterator[tuple[str, str]]:
        """Name and password of a person who is in this group of the default domain, and has no role of their own."""
        (row,) = await self.groups(group, "default")
        name = f"person-{secrets.token_hex(3)}"
        password = secrets.token_urlsafe(16)
        user = await self.create("users", name=name, domain_id="default", password=password)
        try:
            await self.request("PUT", f"/groups/{row['id']}/users/{user['id']}")
            yield name, password
        finally:
            await self.delete("users", user["id"])

    async def application_credential(self, user: str, password: str, project: str, **fields: object) -> Object:
        """Creates one with the user's own login, as Keystone demands. User and project are ids."""
        token, _ = await self._authenticate({"id": user, "password": password}, {"id": project}, self._url)
        path = f"/users/{user}/application_credentials"
        _, made = await self._send("POST", self._url, path, {"application_credential": fields}, None, token)
        return dict(made["application_credential"])

    async def login(
        self, user: str, password: str, domain: str = "Default", project: str | None = None, project_domain: str = ""
    ) -> Object | None:
        """The token's body that these credentials get, or None when Keystone refuses them."""
        account = {"name": user, "domain": {"name": domain}, "password": password}
        scope = {"name": project, "domain": {"name": project_domain or domain}} if project is not None else None
        return await self._login(account, scope, self._url)

    async def login_with(self, clouds: str, cloud: str = "admin") -> Object | None:
        """Like `login`, with a delivered clouds.yaml whose Service address is mapped to this machine."""
        auth = yaml.safe_load(clouds)["clouds"][cloud]["auth"]
        url = reachable(self._stack, auth["auth_url"]).rstrip("/")
        if "application_credential_id" in auth:
            credential = {"id": auth["application_credential_id"], "secret": auth["application_credential_secret"]}
            return await self._login(credential, None, url)
        account = {"name": auth["username"], "domain": {"name": auth["user_domain_name"]}, "password": auth["password"]}
        project = {"name": auth.get("project_name"), "domain": {"name": auth.get("project_domain_name")}}
        return await self._login(account, project if project["name"] else None, url)

    async def token(self, credential_id: str, secret: str) -> tuple[str, Object]:
        """Returns a new token of an application credential, and the token's body."""
        return await self._authenticate({"id": credential_id, "secret": secret}, None, self._url)

    async def request(
        self, method: str, path: str, body: object = None, params: Mapping[str, str] | None = None
    ) -> Object:
        """Any request below /v3 as the admin; an expired token is renewed once."""
        for fresh in (False, True):
            if self._token is None or fresh:
                default = {"name": "Default"}
                account = {"name": "admin", "domain": default, "password": keystone.admin_password(self._stack)}
                self._token = (await self._authenticate(account, {"name": "admin", "domain": default}, self._url))[0]
            try:
                return (await self._send(method, self._url, path, body, params, self._token))[1]
            except KeystoneError as error:
                if fresh or error.status != 401:
                    raise
        raise AssertionError("the second round returns or raises")

    async def _list(self, collection: str, **filters: str | None) -> list[Object]:
        wanted = {key: value for key, value in filters.items() if value is not None}
        return list((await self.request("GET", f"/{collection}", params=wanted))[collection])

    async def _login(self, account: Object, project: Object | None, url: str) -> Object | None:
        try:
            return (await self._authenticate(account, project, url))[1]
        except KeystoneError as error:
            if error.status in (401, 404):  # 404 for a deleted application credential
                return None
            raise

    async def _authenticate(self, account: Object, project: Object | None, url: str) -> tuple[str, Object]:
        method = {"application_credential": account} if "secret" in account else {"password": {"user": account}}
        auth: Object = {"identity": {"methods": list(method), **method}}
        if project is not None:
            auth["scope"] = {"project": project}
        headers, body = await self._send("POST", url, "/auth/tokens", {"auth": auth})
        return headers["X-Subject-Token"], dict(body["token"])

    async def _send(
        self,
        method: str,
        url: str,
        path: str,
        body: object = None,
        params: Mapping[str, str] | None = None,
        token: str | None = None,
    ) -> tuple[Mapping[str, str], Object]:
        headers = {"X-Auth-Token": token} if token else {}
        async with self._session.request(method, url + path, json=body, params=params or {}, headers=headers) as answer:
            content: Object = await answer.json(content_type=None) if answer.status != 204 else {}
            if answer.status >= 400:
                message = (content or {}).get("error", {}).get("message", "no message")
                raise KeystoneError(method, path, answer.status, str(message))
            return answer.headers, content or {}
