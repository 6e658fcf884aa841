"""Writes the layout into a running, unsealed OpenBao.

Steps are idempotent and delete nothing. Existing roles and policies that others may share are kept unless `overwrite`
is set. Addresses, tokens, proxies and certificate stores in the environment are ignored.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import hvac
import requests

from deploy.openbao import layout


class BootstrapError(Exception):
    """A step failed. The message includes the remedy."""


@dataclass(frozen=True)
class Connection:
    """OpenBao's address and credentials. A client certificate is required. The token is never printed."""

    url: str
    verify: str
    cert: tuple[str, str]
    token: str

    def __repr__(self) -> str:
        return f"Connection({self.url})"

    def client(self) -> hvac.Client:
        """A client that ignores the environment."""
        session = requests.Session()
        session.trust_env = False
        session.verify, session.cert = self.verify, self.cert
        return hvac.Client(
            url=self.url, token=self.token, cert=self.cert, verify=self.verify, timeout=30, session=session
        )


@dataclass(frozen=True)
class Reviewer:
    """OpenBao's access to the management cluster for token reviews.

    Without a CA and a JWT, OpenBao uses those of its pod. A default Reviewer never replaces an existing configuration.
    """

    host: str = "https://kubernetes.default.svc"
    ca: str | None = None
    jwt: str | None = None

    def body(self) -> dict[str, Any]:
        """The request body for the kubernetes auth method."""
        given: dict[str, Any] = {"kubernetes_host": self.host}
        if self.ca is not None and self.jwt is not None:
            given |= {"kubernetes_ca_cert": self.ca, "token_reviewer_jwt": self.jwt, "disable_local_ca_jwt": True}
        return given


class Bootstrap:
    """The steps. Blocking.

    overwrite  also replace existing roles and policies
    """

    def __init__(self, connection: Connection, *, overwrite: bool = False) -> None:
        self._client = connection.client()
        self._overwrite = overwrite

    def secret_engines(self) -> None:
        """Creates missing mounts. An existing mount of another type is an error."""
        there = self._read("sys/mounts")
        for mount in layout.MOUNTS:
            body: dict[str, Any] = {"type": mount.type}
            body |= {"options": mount.options} if mount.options else {}
            self._mount(there, "sys/mounts", mount.path, mount.type, body)
            self._let_live(f"sys/mounts/{mount.path}", mount.lives)

    def auth(self, reviewer: Reviewer, operator_account: str, operator_namespace: str) -> None:
        """Auth mounts, the management cluster's configuration, and the roles on it."""
        there = self._read("sys/auth")
        for path, kind in layout.AUTHS:
            self._mount(there, "sys/auth", path, kind, {"type": kind})
        self._let_live(f"sys/auth/{layout.MANAGEMENT}", layout.LONGEST)
        self._reviewer(reviewer)
        for role in layout.roles(operator_account, operator_namespace):
            self._write_missing(f"auth/{layout.MANAGEMENT}/role/{role.name}", role.body())

    def operator(self, account: str, namespace: str) -> None:
        """Rebinds the operator's role to this ServiceAccount and changes nothing else."""
        (role,) = (role for role in layout.roles(account, namespace) if role.name == layout.OPERATOR)
        self._write(f"auth/{layout.MANAGEMENT}/role/{role.name}", role.body())

    def policies(self) -> None:
        """Writes the policies with the auth mount's accessor filled in. The product's own are always replaced."""
        mount = self._read("sys/auth").get(f"{layout.MANAGEMENT}/", {})
        if not mount.get("accessor"):
            raise BootstrapError(f"auth mount {layout.MANAGEMENT} is missing: run setup-auth first")
        for name, text in layout.policy_texts(mount["accessor"]).items():
            write = self._write if name in layout.OURS else self._write_missing
            write(f"sys/policies/acl/{name}", {"policy": text})

    def database_tenant(self, tenant: layout.Tenant, password: str) -> None:
        """The connection of a plane's database and Keystone's role on it."""
        self._write(f"{layout.DATABASE}/config/{tenant.name}", tenant.connection(password))
        self._write(f"{layout.DATABASE}/roles/{tenant.name}", tenant.role())

    def _let_live(self, mount: str, seconds: int) -> None:
        """Raises the mount's maximum lease TTL, because OpenBao silently shortens longer leases."""
        if int(self._read(f"{mount}/tune").get("max_lease_ttl") or 0) < seconds:
            self._write(f"{mount}/tune", {"max_lease_ttl": f"{seconds}s"})

    def _reviewer(self, reviewer: Reviewer) -> None:
        """A write replaces the whole configuration, so it affects every login on this mount."""
        path = f"auth/{layout.MANAGEMENT}/config"
        there = self._read(path)
        if there and reviewer == Reviewer():
            return
        if there.get("disable_local_ca_jwt") and reviewer.jwt is None:
            raise BootstrapError(
                f"{path} has an authority and a reviewer's token, which --kubernetes-host alone would delete: give"
                " --kubernetes-ca and --reviewer-token-file as well"
            )
        self._write(path, reviewer.body())

    def _mount(self, there: dict[str, Any], where: str, path: str, kind: str, body: dict[str, Any]) -> None:
        found = there.get(f"{path}/")
        if found is None:
            self._write(f"{where}/{path}", body)
        elif found["type"] != kind:
            raise BootstrapError(f"{path} is mounted as {found['type']}, wanted {kind}: move that mount away first")

    def _read(self, path: str) -> dict[str, Any]:
        answer = self._attempt(path, lambda: self._client.read(path))
        return dict((answer or {}).get("data") or {})

    def _write_missing(self, path: str, body: dict[str, Any]) -> None:
        if self._overwrite or not self._read(path):
            self._write(path, body)

    def _write(self, path: str, body: dict[str, Any]) -> None:
        self._attempt(path, lambda: self._client.write_data(path, data=body))

    @staticmethod
    def _attempt(path: str, call: Any) -> Any:
        try:
            return call()
        except hvac.exceptions.VaultError as error:
            raise BootstrapError(f"OpenBao refused {path}: {'; '.join(error.errors or []) or error}") from None
        except requests.exceptions.RequestException as error:
            raise BootstrapError(f"OpenBao cannot be asked about {path}: {type(error).__name__}: {error}") from None
