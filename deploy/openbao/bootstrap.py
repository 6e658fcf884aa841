"""Writes the layout into a running, unsealed OpenBao.

Steps are idempotent and delete nothing. Existing roles and policies that others may share are kept unless `overwrite`
is set. The objects in `extras` are neither read nor written in a minimal layout. Addresses, tokens, proxies and
certificate stores in the environment are ignored.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import hvac
import requests
from requests.adapters import HTTPAdapter

from activities.api.planes.openbao import TENANT
from activities.clients.openbao.connection import read_own_writes
from activities.mariadb.database_engine import DatabaseTenant
from deploy.openbao import extras, layout


class BootstrapError(Exception):
    """A step failed. The message includes the remedy."""


class PermissionDenied(BootstrapError):
    """OpenBao answered a request with HTTP 403."""


@dataclass(frozen=True)
class Connection:
    """OpenBao's address and credentials. A client certificate is required. The token is never printed.

    server_name  the name to expect in OpenBao's certificate, if `url` is the address of a tunnel
    """

    url: str
    verify: str
    cert: tuple[str, str]
    token: str
    namespace: str | None = None
    server_name: str | None = None

    def __repr__(self) -> str:
        return f"Connection({self.url})"

    def client(self) -> hvac.Client:
        """A client that ignores the environment."""
        session = requests.Session()
        session.trust_env = False
        session.verify, session.cert = self.verify, self.cert
        if self.server_name:
            adapter = HTTPAdapter()
            adapter.init_poolmanager(1, 1, server_hostname=self.server_name)
            session.mount(self.url, adapter)
        read_own_writes(session)
        return hvac.Client(
            url=self.url,
            token=self.token,
            cert=self.cert,
            verify=self.verify,
            timeout=30,
            session=session,
            namespace=self.namespace,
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

    minimal    omit the extras. With None, they are omitted unless OpenBao already has CobaltCore's layout
    overwrite  also replace existing roles and policies
    report     receives one line for each object that is written or kept
    """

    def __init__(
        self,
        connection: Connection,
        *,
        minimal: bool | None = None,
        overwrite: bool = False,
        report: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._client = connection.client()
        self._overwrite = overwrite
        self._report = report
        self._minimal = minimal
        self.is_layout_unknown = False
        """True if the extras were omitted because the token cannot read the layout."""
        self.extra_access: list[str] = []
        """Describes the extras of the steps that have run."""

    def secret_engines(self) -> None:
        """Creates missing mounts. An existing mount of another type or version is an error."""
        minimal = self._is_minimal()
        there = self._read("sys/mounts")
        for mount in layout.MOUNTS:
            if minimal and mount.path in extras.MOUNTS:
                continue
            body: dict[str, Any] = {"type": mount.type}
            body |= {"options": mount.options} if mount.options else {}
            body |= {"config": {"max_lease_ttl": f"{mount.lives}s"}} if mount.lives else {}
            self._mount(there, "sys/mounts", mount.path, body)
        self._raise_max_lease_ttl(f"sys/mounts/{layout.DATABASE}")
        if not minimal:
            self.extra_access += extras.MOUNTS_ACCESS

    def auth(self, reviewer: Reviewer, operator_account: str, operator_namespace: str) -> None:
        """Auth mounts, the management cluster's configuration, and the roles on it."""
        minimal = self._is_minimal()
        there = self._read("sys/auth")
        for path, kind in layout.AUTHS:
            if minimal and path in extras.AUTHS:
                continue
            self._mount(there, "sys/auth", path, {"type": kind})
        self._raise_max_lease_ttl(f"sys/auth/{layout.MANAGEMENT}")
        self._configure_token_reviewer(reviewer)
        for role in layout.roles(operator_account, operator_namespace):
            if minimal and role.name in extras.ROLES:
                continue
            self._write_missing(f"auth/{layout.MANAGEMENT}/role/{role.name}", role.body())
        if not minimal:
            self.extra_access += extras.AUTH_ACCESS

    def operator(self, account: str, namespace: str) -> None:
        """Rebinds the operator's role to this ServiceAccount and changes nothing else."""
        (role,) = (role for role in layout.roles(account, namespace) if role.name == layout.OPERATOR)
        self._write(f"auth/{layout.MANAGEMENT}/role/{role.name}", role.body())

    def policies(self) -> None:
        """Writes the policies with the auth mount's accessor filled in. The product's own are always replaced."""
        mount = self._read("sys/auth").get(f"{layout.MANAGEMENT}/", {})
        if not mount.get("accessor"):
            raise BootstrapError(f"auth mount {layout.MANAGEMENT} is missing: run setup-auth first")
        texts = layout.policy_texts(mount["accessor"])
        if not self._is_minimal():
            for name in sorted(extras.POLICIES):
                self._write_missing(f"sys/policies/acl/{name}", {"policy": texts[name]})
            self.extra_access += extras.POLICIES_ACCESS
        for name in sorted(texts.keys() - extras.POLICIES):
            write = self._write if name in layout.OURS else self._write_missing
            write(f"sys/policies/acl/{name}", {"policy": texts[name]})
        if self._read(f"sys/policies/acl/{TENANT}").get("policy") != texts[TENANT]:
            self._attach_policy(layout.BACKUP_DELETION, TENANT)

    def database_tenant(self, tenant: DatabaseTenant, password: str) -> None:
        """The connections of a plane's database, and Keystone's role as an extra. Allowed roles stay allowed.

        The connections are the same in both layouts, so that a minimal run never blocks an existing role of Keystone.
        """
        for name, body in tenant.connections(password).items():
            path = f"{layout.DATABASE}/config/{name}"
            if not self._overwrite:
                allowed = self._read(path).get("allowed_roles") or []
                body["allowed_roles"] = list(dict.fromkeys([*allowed, *body["allowed_roles"]]))
            self._write(path, body)
        if not self._is_minimal():
            self._write_missing(f"{layout.DATABASE}/roles/{tenant.name}", layout.keystone_role(tenant))
            self.extra_access.append(extras.keystone_access(tenant.name, tenant.schema))

    def _is_minimal(self) -> bool:
        """True if the extras are omitted. It is decided once, so that all steps of a run agree."""
        if self._minimal is None:
            self._minimal = not self._has_extras()
        return self._minimal

    def _has_extras(self) -> bool:
        try:
            return extras.are_present(self._list(f"auth/{layout.MANAGEMENT}/role"), self._list("sys/policies/acl"))
        except PermissionDenied:
            # A token that is limited to one step keeps working, but must not add access to a minimal layout.
            self.is_layout_unknown = True
            return False

    def _attach_policy(self, policy: str, role: str) -> None:
        """Adds a policy to an existing role. OpenBao keeps the role's other fields."""
        path = f"auth/{layout.MANAGEMENT}/role/{role}"
        there = self._read(path)
        if there and policy not in there["token_policies"]:
            self._write(path, {"token_policies": [*there["token_policies"], policy]})

    def _raise_max_lease_ttl(self, mount: str) -> None:
        """Raises the mount's maximum lease TTL to that of a database credential, which OpenBao would cut short."""
        if int(self._read(f"{mount}/tune").get("max_lease_ttl") or 0) < layout.LONGEST:
            self._write(f"{mount}/tune", {"max_lease_ttl": f"{layout.LONGEST}s"})

    def _configure_token_reviewer(self, reviewer: Reviewer) -> None:
        """A write replaces the whole configuration, so it affects every login on this mount."""
        path = f"auth/{layout.MANAGEMENT}/config"
        there = self._read(path)
        if there and reviewer == Reviewer():
            self._report(f"kept  {path}")
            return
        if there.get("disable_local_ca_jwt") and reviewer.jwt is None:
            raise BootstrapError(
                f"{path} contains a CA certificate and a reviewer token, which --kubernetes-host alone would delete:"
                " specify --kubernetes-ca and --reviewer-token-file as well"
            )
        try:
            self._write(path, reviewer.body())
        except BootstrapError as error:
            if "/var/run/secrets/" not in str(error):
                raise
            raise BootstrapError(
                f"{error}. An OpenBao outside the management cluster needs --kubernetes-host, --kubernetes-ca and"
                " --reviewer-token-file"
            ) from None

    def _mount(self, there: dict[str, Any], where: str, path: str, body: dict[str, Any]) -> None:
        found = there.get(f"{path}/")
        is_extra = path in extras.MOUNTS | extras.AUTHS
        alternative = ". c5c3-orders does not use this path, so you can pass --minimal instead" if is_extra else ""
        if found is None:
            self._write(f"{where}/{path}", body)
        elif found["type"] != body["type"]:
            raise BootstrapError(
                f"{path} is mounted as {found['type']}, expected {body['type']}: move that mount to another path first"
                f"{alternative}"
            )
        elif found["type"] == "kv" and (found.get("options") or {}).get("version") != "2":
            raise BootstrapError(
                f"{path} is mounted as kv version 1, expected version 2: move that mount to another path, or upgrade"
                f" it with `bao kv enable-versioning {path}`, which changes the paths that its clients use{alternative}"
            )
        else:
            self._report(f"kept  {where}/{path}")

    def _read(self, path: str) -> dict[str, Any]:
        answer = self._call_openbao(path, lambda: self._client.read(path))
        return dict((answer or {}).get("data") or {})

    def _list(self, path: str) -> set[str]:
        answer = self._call_openbao(path, lambda: self._client.list(path))
        return set(answer["data"].get("keys") or ()) if answer else set()

    def _write_missing(self, path: str, body: dict[str, Any]) -> None:
        if self._overwrite or not self._read(path):
            self._write(path, body)
        else:
            self._report(f"kept  {path}")

    def _write(self, path: str, body: dict[str, Any]) -> None:
        self._call_openbao(path, lambda: self._client.write_data(path, data=body))
        self._report(f"wrote {path}")

    @staticmethod
    def _call_openbao(path: str, call: Any) -> Any:
        try:
            return call()
        except hvac.exceptions.VaultError as error:
            text = f"OpenBao rejected the request for {path}: {'; '.join(error.errors or []) or error}"
            if isinstance(error, hvac.exceptions.Forbidden):
                advice = "Check that --token-file contains a valid administrator token"
                raise PermissionDenied(f"{text}. {advice}") from None
            raise BootstrapError(text) from None
        except requests.exceptions.RequestException as error:
            raise BootstrapError(f"OpenBao request for {path} failed: {type(error).__name__}: {error}") from None
