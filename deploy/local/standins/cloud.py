"""A Keystone client for stand-ins, configured by a clouds.yaml.

Its error messages match K-ORC's, because the product classifies them by text.
"""

import json
import os
import ssl
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlencode, urlsplit

import aiohttp
import yaml


class Unusable(Exception):
    """No client could be built (K-ORC: TransientError)."""


class Unreachable(Exception):
    """A request got no HTTP answer (K-ORC 3: TransientError)."""


class Unauthorized(Exception):
    """Keystone returned 401 even with a new token. gophercloud hides that status, so K-ORC does not retry a grant."""


class Refused(Exception):
    """A request was answered with an error; `status` is its HTTP status."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


class Cloud:
    """One entry of one clouds.yaml. The token is kept until Keystone refuses it."""

    def __init__(self, text: str, authority: str | None, name: str) -> None:
        clouds = (yaml.safe_load(text) or {}).get("clouds") or {}
        if name not in clouds:
            raise Unusable(f"no cloud named: {name}, in the provided config")
        self._entry: dict[str, Any] = clouds[name]
        connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cadata=authority))
        self._session = aiohttp.ClientSession(connector=connector, timeout=aiohttp.ClientTimeout(total=30))
        self._token = self._endpoint = ""

    async def connect(self) -> None:
        """Logs in, unless a token is kept."""
        if self._token:
            return
        try:
            await self._login()
        except Unusable as error:
            raise Unusable(f"providerClient authentication err: {error}") from None

    async def request(self, method: str, path: str, good: int) -> str:
        """The answer to a request below /v3; any status but `good` is Refused."""
        await self.connect()
        try:
            return await self._request(method, path, good)
        except Refused as error:
            if error.status != 401:
                raise
            first = str(error)
        try:
            await self._login()
        except Unusable as error:
            raise Unauthorized(f"Unable to re-authenticate: {first}: {error}") from None
        try:
            return await self._request(method, path, good)
        except (Refused, Unreachable) as error:
            raise Unauthorized(f"Successfully re-authenticated, but got error executing request: {error}") from None

    async def items(self, collection: str, filters: Mapping[str, str]) -> list[dict[str, Any]]:
        """Lists a collection. A failed list is empty, because K-ORC ignores list errors."""
        try:
            text = await self.request("GET", f"/{collection}?{urlencode(filters)}", 200)
        except Unusable, Unreachable, Unauthorized, Refused:
            return []
        return list(json.loads(text)[collection])

    async def _request(self, method: str, path: str, good: int) -> str:
        status, text, _ = await self._send(method, self._endpoint + path, None, self._token)
        if status != good:
            raise Refused(status, _unexpected((good,), method, self._endpoint + path, status, text))
        return text

    async def _login(self) -> None:
        url = str(self._entry["auth"]["auth_url"]).rstrip("/").removesuffix("/v3") + "/v3/auth/tokens"
        try:
            status, text, headers = await self._send("POST", url, _identity(self._entry["auth"]), "")
        except Unreachable as error:
            raise Unusable(str(error)) from None
        if status != 201:
            raise Unusable(_unexpected((201, 202), "POST", url, status, text))
        self._endpoint = self._find(json.loads(text)["token"]["catalog"])
        self._token = headers["X-Subject-Token"]

    def _find(self, catalog: list[dict[str, Any]]) -> str:
        interface = self._entry.get("endpoint_type") or self._entry.get("interface") or "public"
        region = self._entry.get("region_name")
        for service in catalog:
            for endpoint in service["endpoints"] if service["type"] == "identity" else ():
                if endpoint["interface"] == interface and region in (None, endpoint["region"]):
                    return str(endpoint["url"]).rstrip("/").removesuffix("/v3") + "/v3"
        raise Unusable("No suitable endpoint could be found in the service catalog.")

    async def _send(self, method: str, url: str, body: object, token: str) -> tuple[int, str, Mapping[str, str]]:
        headers = {"X-Auth-Token": token} if token else {}
        proxy = os.environ.get("STANDIN_PROXY") if str(urlsplit(url).hostname).endswith(".svc") else None
        try:
            async with self._session.request(method, url, json=body, headers=headers, proxy=proxy) as answer:
                return answer.status, await answer.text(), answer.headers  # header names are case-insensitive
        except aiohttp.ClientConnectorCertificateError:
            cause = "tls: failed to verify certificate: x509: certificate signed by unknown authority"
        except aiohttp.ClientConnectorDNSError as error:
            cause = f"dial tcp: lookup {error.host}: no such host"
        except aiohttp.ClientConnectorError as error:
            cause = f"dial tcp {error.host}:{error.port}: connect: connection refused"
        except TimeoutError:
            cause = "dial tcp: i/o timeout"
        except aiohttp.ClientError:
            cause = "EOF"
        raise Unreachable(f'{method.capitalize()} "{url}": {cause}')


def _unexpected(good: tuple[int, ...], method: str, url: str, status: int, text: str) -> str:
    codes = " ".join(str(code) for code in good)
    return f"Expected HTTP response code [{codes}] when accessing [{method} {url}], but got {status} instead: {text}"


def _identity(auth: dict[str, Any]) -> dict[str, Any]:
    if "application_credential_id" in auth:
        credential = {"id": auth["application_credential_id"], "secret": auth["application_credential_secret"]}
        methods = {"methods": ["application_credential"], "application_credential": credential}
        return {"auth": {"identity": methods}}
    user = {**_named(auth, "user", "username"), "password": auth["password"]}
    scope = {"project": _named(auth, "project", "project_name")}
    return {"auth": {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": scope}}


def _named(auth: dict[str, Any], kind: str, name: str) -> dict[str, Any]:
    """A user or project by its id, or by its name and its domain."""
    if f"{kind}_id" in auth:
        return {"id": auth[f"{kind}_id"]}
    field = "id" if f"{kind}_domain_id" in auth else "name"
    return {"name": auth[name], "domain": {field: auth[f"{kind}_domain_{field}"]}}
