"""Places KeystoneServices as the administrator and observes them on the whole stack.

As in `stage`, names are computed independently of the product. State comes from Keystone, OpenBao, Temporal and the API
server. Every secret value that is read is added to the stage's list for the leak checks.
"""

import asyncio
import base64
import hashlib
import os
import re
from collections.abc import Callable
from dataclasses import dataclass, field

import yaml

from deploy.local import kube
from deploy.local.parts import openbao
from tests.support.audit import OPERATOR, Audit, Request
from tests.support.fakes.rules import V3
from tests.support.stack.korc_version import korc_version
from tests.support.stack.stage import PATIENCE, Object, Placed, Plane, Stage, condition, until

ORDERS = "keystoneservices.c5c3.io"
FINALIZER = "c5c3.io/keystoneservice-teardown"
GENERATION = "cobaltcore.c5c3.io/password-generation"
KORC = "openstack.k-orc.cloud"
SECRETS, LEASES = "secrets", "leases.coordination.k8s.io"
PUSHES, FETCHES = "pushsecrets.external-secrets.io", "externalsecrets.external-secrets.io"
HAS_REGIONS = korc_version() == V3
"""True if the stack's K-ORC puts endpoints into their region. A catalog block then imports that Region."""
_REGION = ("Region",) if HAS_REGIONS else ()
BESIDE_THE_PLANE = ("RoleAssignment", "Role", "Endpoint", "Service", "User", "Project", "Domain", *_REGION)
RESOURCES = {kind: f"{kind.lower()}s.{KORC}" for kind in BESIDE_THE_PLANE} | {
    "Secret": SECRETS,
    "Lease": LEASES,
    "PushSecret": PUSHES,
    "ExternalSecret": FETCHES,
}
SERVICE_TYPE = "registry" + os.environ.get("PYTEST_XDIST_WORKER", "")
"""Each test process has its own, because an order reports the other services of its type."""


def endpoint_suffix(interface: str) -> str:
    """The end of the name of a KeystoneService's Endpoint."""
    return f"region-ep-{interface}" if HAS_REGIONS else f"endpoint-{interface}"


def catalog_children(*interfaces: str) -> set[str]:
    """The children of a catalog block with these endpoints, as `Service.children` names them."""
    endpoints = {f"Endpoint/{endpoint_suffix(interface)}" for interface in interfaces}
    return {"Service/service", *endpoints, *(["Region/region"] if HAS_REGIONS else [])}


def slug(role: str) -> str:
    """The form that a role's name takes in the names of children."""
    base = re.sub("[^a-z0-9]+", "-", role.lower()).strip("-")[:16]
    return f"{base}-{hashlib.sha256(role.encode()).hexdigest()[:8]}"


def catalog(*interfaces: str, type_: str = SERVICE_TYPE, **more: object) -> Object:
    """A catalog block with these interfaces."""
    urls = [{"interface": each, "url": f"http://{each}.example.org:8080/v1"} for each in interfaces]
    return {"serviceType": type_, **({"endpoints": urls} if urls else {}), **more}


def account(project: str, *roles: str, create: bool = True, **more: object) -> Object:
    """An account block that works in this project."""
    return {"project": {"name": project, "create": create}, **({"roles": list(roles)} if roles else {}), **more}


def full_service(register: Callable[..., Service], stem: str, **where: object) -> Service:
    """An unplaced KeystoneService with two endpoints, a created project and two roles."""
    return register(
        stem,
        catalog=catalog("public", "internal"),
        account=lambda name: account(f"{name}-project", "member", "reader"),
        **where,
    )


def with_account(register: Callable[..., Service], stem: str) -> Service:
    """An unplaced registration with an account alone."""
    return register(stem, account=lambda name: account(f"{name}-project", "member"))


@dataclass
class Service(Placed):
    """One KeystoneService, as it is to be placed."""

    resource = ORDERS
    cluster = "management"
    stage: Stage = field(repr=False)
    name: str
    namespace: str
    plane: Plane
    catalog: Object | None
    account: Object | None
    meta: Object = field(default_factory=dict)

    # -- names ----------------------------------------------------------------------------------------------------

    @property
    def workflow_id(self) -> str:
        return f"KeystoneService:{self.namespace}/{self.name}"

    @property
    def prefix(self) -> str:
        digest = hashlib.sha256(f"{self.namespace}/{self.name}".encode()).hexdigest()[:8]
        return f"{self.name}-{digest}-registration-"

    @property
    def labels(self) -> dict[str, str]:
        stem = "c5c3.io/keystoneservice"
        return {f"{stem}-name": self.name, f"{stem}-namespace": self.namespace}

    @property
    def remote_key(self) -> str:
        return f"openstack/keystone/{self.namespace}/{self.name}/service-accounts/credentials"

    @property
    def service_name(self) -> str:
        return str((self.catalog or {}).get("serviceName") or self.name)

    @property
    def user_name(self) -> str:
        return str((self.account or {}).get("userName") or self.name)

    @property
    def project(self) -> str:
        return str((self.account or {})["project"]["name"])

    @property
    def body(self) -> Object:
        spec: Object = {"controlPlaneRef": {"name": self.plane.name, "namespace": self.plane.namespace}}
        spec |= {"catalog": self.catalog} if self.catalog is not None else {}
        spec |= {"account": self.account} if self.account is not None else {}
        meta = {**self.meta, "name": self.name, "namespace": self.namespace}
        return {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneService", "metadata": meta, "spec": spec}

    # -- edits by the administrator -------------------------------------------------------------------------------

    async def edit(self, **spec: object) -> Object:
        """Merges into its spec: `edit(catalog=None)` removes the block."""
        return await kube.patch(self.stage.stack, "management", ORDERS, self.namespace, self.name, {"spec": spec})

    async def nudge(self) -> None:
        """Requests a rotation manually, by emptying the managed User's annotation."""
        change = {"metadata": {"annotations": {GENERATION: ""}}}
        resource = RESOURCES["User"]
        await kube.patch(self.stage.stack, "management", resource, self.plane.namespace, f"{self.prefix}user", change)

    # -- state in the API server ----------------------------------------------------------------------------------

    async def conditions(self) -> dict[str, Object]:
        return {each["type"]: each for each in ((await self.live()) or {}).get("status", {}).get("conditions", [])}

    async def reads(self, block: str, *reasons: str, seconds: float = PATIENCE) -> Object:
        """Waits until the block ("catalog", "account") has one of these reasons. Returns its condition."""
        type_ = f"{block.capitalize()}Ready"
        found = await until(self.live, lambda live: condition(live, type_).get("reason") in reasons, seconds)
        return condition(found, type_)

    async def is_ready(self, seconds: float = PATIENCE) -> Object:
        """Waits until the order is Ready at its current generation, and returns it."""

        def holds(live: Object | None) -> bool:
            ready = condition(live, "Ready")
            generation = (live or {}).get("metadata", {}).get("generation")
            return ready.get("status") == "True" and ready.get("observedGeneration") == generation

        found = await until(self.live, holds, seconds)
        assert found is not None
        await self.secrets()
        return found

    async def child(self, kind: str, suffix: str) -> Object | None:
        """A child in either namespace, by name suffix."""
        beside_order = kind in ("PushSecret", "ExternalSecret") or suffix == "source"
        namespace = self.namespace if beside_order else self.plane.namespace
        return await kube.get(self.stage.stack, "management", RESOURCES[kind], namespace, f"{self.prefix}{suffix}")

    async def push_secret(self) -> Object | None:
        return await self.child("PushSecret", "backup")

    async def external_secret(self) -> Object | None:
        return await kube.get(self.stage.stack, "management", FETCHES, self.namespace, f"{self.name}-credentials")

    async def consumer(self) -> Object | None:
        """The Secret that the service reads, as an object."""
        found = await kube.get(self.stage.stack, "management", SECRETS, self.namespace, f"{self.name}-credentials")
        self._remember(decoded(found))
        return found

    async def objects(self) -> dict[str, Object]:
        """Everything that carries its labels, by `Kind/end of the name`; the claims by `Lease/name`."""
        found: dict[str, Object] = {}
        if len(self.name) > 63:
            return found  # not a valid label value, on an object or in a selector
        selector = ",".join(f"{key}={value}" for key, value in self.labels.items())
        namespaces = dict.fromkeys((self.plane.namespace, self.namespace))
        where = [(kind, namespace) for kind in RESOURCES for namespace in namespaces]
        listed = await asyncio.gather(
            *(kube.items(self.stage.stack, "management", RESOURCES[kind], space, selector) for kind, space in where)
        )
        for (kind, _), items in zip(where, listed, strict=True):
            found |= {f"{kind}/{item['metadata']['name'].removeprefix(self.prefix)}": item for item in items}
        return found

    async def left(self) -> dict[str, Object]:
        """The objects of a deleted order. On a new stack, the garbage collector needs 30 s for the delivered Secret."""
        return await until(self.objects, lambda found: set(found) != {f"Secret/{self.name}-credentials"})

    async def children(self) -> set[str]:
        """The children's names, without claims and without objects onto which External Secrets copied our labels."""
        return self.of_ours(await self.objects())

    def of_ours(self, objects: Object) -> set[str]:
        return {name for name in objects if not name.startswith("Lease/")} - {f"Secret/{self.name}-credentials"}

    # -- the secret values ----------------------------------------------------------------------------------------

    async def credentials(self) -> dict[str, str]:
        """The delivered credentials."""
        return decoded(await self.consumer())

    async def passwords(self) -> dict[int, str]:
        """The password of every generation that is there."""
        selector = ",".join(f"{key}={value}" for key, value in self.labels.items())
        found = await kube.items(self.stage.stack, "management", SECRETS, self.plane.namespace, selector)
        start = f"{self.prefix}password-v"
        passwords = {
            int(name.removeprefix(start)): decoded(each).get("password", "")
            for each in found
            if (name := each["metadata"]["name"]).startswith(start)
        }
        self.stage.secrets |= {value for value in passwords.values() if value}
        return passwords

    async def stored(self, part: str = "data") -> Object | None:
        """The order's entry in OpenBao: "data", or "metadata" with every version."""
        bao = openbao.connection(self.stage.stack).client()
        found = await asyncio.to_thread(bao.read, f"kv-v2/{part}/{self.remote_key}")
        if not found:
            return None
        if part == "data":
            self._remember((found["data"] or {}).get("data") or {})
        return dict(found["data"])

    async def secrets(self) -> None:
        """Puts every secret value of the order on the stage's list."""
        await asyncio.gather(self.credentials(), self.passwords())

    async def logs_in(self) -> Object | None:
        """Logs in with the delivered clouds.yaml. Returns the token's body, or None if Keystone refuses."""
        clouds = (await self.credentials())["clouds.yaml"]
        # All planes share one Keystone, and only the host name of the stack's own plane resolves on this machine.
        theirs = f"{self.plane.name}-keystone.{self.plane.namespace}.svc"
        return await self.stage.keystone.login_with(clouds.replace(theirs, "cp-keystone.openstack.svc"))

    def _remember(self, data: dict[str, str]) -> None:
        self.stage.secrets |= {data[key] for key in ("password", "clouds.yaml") if data.get(key)}

    # -- state in Keystone ----------------------------------------------------------------------------------------

    async def service_rows(self) -> list[Object]:
        return await self.stage.keystone.services(name=self.service_name, type=(self.catalog or {})["serviceType"])

    async def user_rows(self) -> list[Object]:
        return await self.stage.keystone.users(name=self.user_name, domain="default")

    async def project_rows(self) -> list[Object]:
        return await self.stage.keystone.projects(name=self.project, domain="default")

    async def role_names(self) -> set[str]:
        """The roles that its user has on its project."""
        (user,), (project,) = await asyncio.gather(self.user_rows(), self.project_rows())
        bound = await self.stage.keystone.assignments(user=user["id"], project=project["id"])
        names = {row["id"]: row["name"] for row in await self.stage.keystone.roles()}
        return {names[each["role"]["id"]] for each in bound}

    async def left_nothing(self, *, project_stays: bool = False) -> None:
        """No child, no claim, nothing in OpenBao or Keystone, and no run is left of a deleted order."""
        assert await self.left() == {}
        assert await self.consumer() is None
        assert (await self.stored(), await self.stored("metadata")) == (None, None)
        assert self.catalog is None or await self.service_rows() == []
        if self.account is not None:
            assert await self.user_rows() == []
            assert project_stays or await self.project_rows() == []
        await until(self.open_runs, lambda runs: not runs)

    # -- state in Temporal ----------------------------------------------------------------------------------------

    async def events(self) -> int:
        """Events of all its runs so far."""
        total = 0
        for run in await self.runs():
            handle = self.stage.temporal.get_workflow_handle(run.id, run_id=run.run_id)
            total += (await handle.describe()).history_length
        return total

    # -- audit log ------------------------------------------------------------------------------------------------

    def asked(self, audit: Audit, mark: int) -> list[Request]:
        """Every request of worker and watcher since the mark that names this order or one of its children."""
        names = (self.prefix, f"keystoneservice-name={self.name}", f"/{self.name}", f"={self.name}-credentials")
        every = audit.since(mark, OPERATOR)
        return [one for one in every if one.name.startswith(self.prefix) or any(text in one.uri for text in names)]

    async def asked_until(self, audit: Audit, mark: int, verb: str, resource: str, name: str) -> list[Request]:
        """Like `asked`, once this request has succeeded. The API server logs a request after its response."""

        async def asked() -> list[Request]:
            return self.asked(audit, mark)

        last = (verb, resource, name, 200)
        return await until(asked, lambda found: last in [(one.verb, one.resource, one.name, one.code) for one in found])


def decoded(secret: Object | None) -> dict[str, str]:
    return {key: base64.b64decode(value).decode() for key, value in ((secret or {}).get("data") or {}).items()}


def login_of(clouds: str, cloud: str = "admin") -> Object:
    """The auth block of a clouds.yaml."""
    return dict(yaml.safe_load(clouds)["clouds"][cloud]["auth"])
