"""Places a tenant's user, project, role assignment and application credential, and observes them on the whole stack.

As in `stage`, names are computed independently of the product.
"""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from deploy.local import kube
from deploy.local.parts import openbao, planes
from tests.support.stack.previews import restoring_assignments, set_assignments
from tests.support.stack.services import KORC, RESOURCES, SECRETS, decoded
from tests.support.stack.stage import (
    CP,
    PATIENCE,
    Object,
    Placed,
    Plane,
    Stage,
    condition,
    registered_name,
    until,
)

CHILD_RESOURCES = RESOURCES | {
    "ApplicationCredential": f"applicationcredentials.{KORC}",
    "Group": f"groups.{KORC}",
    "Vhost": "vhosts.rabbitmq.com",
    "BrokerUser": "users.rabbitmq.com",
    "Permission": "permissions.rabbitmq.com",
}
_CHILDREN = {
    "KeystoneUser": ("User", "Secret", "PushSecret", "Lease"),
    "KeystoneProject": ("Project", "Lease"),
    "KeystoneRoleAssignment": ("Role", "Group", "Domain", "RoleAssignment", "Lease"),
    "KeystoneApplicationCredential": (
        "ApplicationCredential",
        "Project",
        "Role",
        "Service",
        "Secret",
        "PushSecret",
        "Lease",
    ),
    "KeystoneCatalogEntry": ("Service", "Endpoint", "Lease"),
    "RabbitMQVhost": ("Vhost", "BrokerUser", "Permission", "Secret", "PushSecret", "Lease"),
    "CredentialRotation": (),
}


@dataclass
class Ordered(Placed):
    """One order of any kind but KeystoneService and MariaDBDatabase."""

    stage: Stage = field(repr=False)
    kind: str
    name: str
    namespace: str
    cluster: str
    plane: Plane
    spec: Object

    def __post_init__(self) -> None:
        self.resource = f"{self.kind.lower()}s.c5c3.io".replace("entrys.", "entries.")
        self._where = registered_name(self.cluster)

    @property
    def workflow_id(self) -> str:
        return f"{self.kind}:{self.namespace}/{self.name}" + (f"@{self._where}" if self._where else "")

    @property
    def prefix(self) -> str:
        digest = hashlib.sha256(f"{self._where}/{self.namespace}/{self.name}".encode()).hexdigest()[:8]
        return f"{self.name}-{digest}-{self.kind.removeprefix('Keystone').removeprefix('RabbitMQ').lower()}-"

    @property
    def labels(self) -> dict[str, str]:
        stem = f"c5c3.io/{self.kind.lower()}"
        return {f"{stem}-name": self.name, f"{stem}-namespace": self.namespace, f"{stem}-cluster": self._where}

    @property
    def body(self) -> Object:
        ref = {"name": self.plane.name, "namespace": self.plane.namespace}
        spec = self.spec if self.kind == "CredentialRotation" else {"controlPlaneRef": ref, **self.spec}
        meta = {"name": self.name, "namespace": self.namespace}
        return {"apiVersion": "c5c3.io/v1alpha1", "kind": self.kind, "metadata": meta, "spec": spec}

    async def edit(self, **spec: object) -> None:
        await kube.patch(self.stage.stack, self.cluster, self.resource, self.namespace, self.name, {"spec": spec})

    async def strip(self) -> None:
        """Removes the order and leaves its children, by three requests that a tenant may send."""
        where = (self.stage.stack, self.cluster, self.resource, self.namespace, self.name)
        await kube.patch(*where, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
        await self.delete()
        await kube.patch(*where, {"metadata": {"finalizers": None}})
        await self.gone()

    async def judged(self, seconds: float = PATIENCE) -> Object:
        """Waits until the current spec is served or refused, and returns the condition `Ready`."""

        def holds(live: Object | None) -> bool:
            ready = condition(live, "Ready")
            if live is None or ready.get("observedGeneration") != live["metadata"]["generation"]:
                return False
            reasons = [each["reason"] for each in live["status"]["conditions"]]
            return ready["status"] == "True" or any(each.endswith(("Collision", "Failed")) for each in reasons)

        return condition(await until(self.live, holds, seconds), "Ready")

    async def backdate(self, field: str) -> None:
        """Moves a time in the status years back, and requests a reconciliation."""
        where = (self.stage.stack, self.cluster, self.resource, self.namespace, self.name)
        await kube.patch(*where, {"status": {field: "2020-01-01T00:00:00Z"}}, "status")
        await self.handle.signal("resync")

    async def child(self, kind: str, suffix: str) -> Object | None:
        where = (CHILD_RESOURCES[kind], self.plane.namespace, f"{self.prefix}{suffix}")
        return await kube.get(self.stage.stack, "management", *where)

    async def patch_child(self, kind: str, suffix: str, change: Object, sub: str = "") -> None:
        where = (CHILD_RESOURCES[kind], self.plane.namespace, f"{self.prefix}{suffix}")
        await kube.patch(self.stage.stack, "management", *where, change, sub)

    async def wait_for_message(self, type_: str, text: str, seconds: float = PATIENCE) -> Object:
        """Waits until the condition's message contains the text, and returns the condition."""
        found = await until(self.live, lambda live: text in condition(live, type_).get("message", ""), seconds)
        return condition(found, type_)

    async def reads(self, type_: str, *reasons: str, seconds: float = PATIENCE) -> Object:
        """Waits until the condition has one of these reasons, and returns it."""
        found = await until(self.live, lambda live: condition(live, type_).get("reason") in reasons, seconds)
        return condition(found, type_)

    async def ready_with(self, seconds: float = PATIENCE, **fields: object) -> Object:
        """Waits until the order is Ready with these status fields, None for an absent one. Returns the status."""

        def holds(status: Object) -> bool:
            ready = condition({"status": status}, "Ready").get("status") == "True"
            return ready and all(status.get(name) == value for name, value in fields.items())

        return await until(self.status, holds, seconds)

    async def children(self) -> dict[str, Object]:
        """Everything beside the plane that carries its labels, by `Kind/end of the name`."""
        selector = ",".join(f"{key}={value}" for key, value in self.labels.items())
        return {
            f"{kind}/{item['metadata']['name'].removeprefix(self.prefix)}": item
            for kind in _CHILDREN[self.kind]
            for item in await kube.items(
                self.stage.stack, "management", CHILD_RESOURCES[kind], self.plane.namespace, selector
            )
        }

    async def delivered(self) -> dict[str, str]:
        """The values of the Secret beside the order. They are added to the stage's list for the leak checks."""
        data = decoded(
            await kube.get(self.stage.stack, self.cluster, SECRETS, self.namespace, f"{self.name}-credentials")
        )
        self.stage.secrets |= {data[key] for key in ("password", "application_credential_secret") if data.get(key)}
        return data

    async def logs_in(self, values: dict[str, str] | None = None) -> Object | None:
        """The token for these values, by default the delivered ones. None if Keystone refuses."""
        return await self.stage.keystone.login_with((values or await self.delivered())["clouds.yaml"])

    async def token_roles(self) -> set[str]:
        """The roles of a token for the delivered values. Empty if Keystone refuses."""
        return {role["name"] for role in (await self.logs_in() or {}).get("roles", ())}

    async def stored(self, part: str = "data") -> Object | None:
        """The order's entry in OpenBao: "data", or "metadata" with every version."""
        leaf = "credentials" if self.kind == "KeystoneUser" else "application-credential"
        path = f"kv-v2/{part}/openstack/keystone/{self.plane.namespace}/{self.prefix[:-1]}/service-accounts/{leaf}"
        found = await asyncio.to_thread(openbao.connection(self.stage.stack).client().read, path)
        return dict(found["data"]) if found else None


@dataclass
class Tenant:
    """The four orders, not placed yet. User and project have the tenant's name in Keystone."""

    stage: Stage = field(repr=False)
    name: str
    namespace: str = "team-a"
    cluster: str = "management"
    plane: Plane = CP

    def __post_init__(self) -> None:
        self.orders: list[Ordered] = []
        self.pair = {"userRef": {"name": self.name}, "projectRef": {"name": self.name}}
        self.user = self.order("KeystoneUser", self.name)
        self.project = self.order("KeystoneProject", self.name)
        self.role = self.order("KeystoneRoleAssignment", self.name, **self.pair, role="member")
        self.credential = self.order("KeystoneApplicationCredential", f"{self.name}-app", **self.pair)

    def order(self, kind: str, name: str, **spec: object) -> Ordered:
        """Another order, which is removed with the tenant."""
        self.orders.append(Ordered(self.stage, kind, name, self.namespace, self.cluster, self.plane, spec))
        return self.orders[-1]

    def for_group(self, role: str = "member") -> Ordered:
        """Orders a role on the tenant's project for the stack's group."""
        spec = {"group": {"name": planes.GROUP}, "projectRef": {"name": self.name}, "role": role}
        return self.order("KeystoneRoleAssignment", f"{self.name}-people", **spec)

    async def ready(self, *orders: Ordered) -> None:
        """Places these orders at once, by default all, and waits for them."""
        await kube.apply(self.stage.stack, self.cluster, [each.body for each in orders or self.orders])
        for each in orders or self.orders:
            await each.is_ready()

    async def credentials(self) -> list[Object]:
        """The user's application credentials in Keystone."""
        (user,) = await self.stage.keystone.users(name=self.name)
        found = await self.stage.keystone.request("GET", f"/users/{user['id']}/application_credentials")
        return list(found["application_credentials"])

    async def roles(self) -> set[str]:
        """The roles that are granted to the user in Keystone."""
        (user,) = await self.stage.keystone.users(name=self.name)
        names = {row["id"]: row["name"] for row in await self.stage.keystone.roles()}
        return {names[each["role"]["id"]] for each in await self.stage.keystone.assignments(user=user["id"])}

    async def remove(self) -> None:
        """Deletes all orders at once. They must leave no child."""
        await asyncio.gather(*(each.delete() for each in self.orders))
        for each in reversed(self.orders):
            await each.gone(120)
            assert list(await each.children()) == []


@asynccontextmanager
async def allowing(stage: Stage, *roles: str, assigned: bool = True) -> AsyncIterator[None]:
    """Within the block the stack's plane allows only these roles in team-a, or does not assign that namespace."""
    async with restoring_assignments(stage) as before:
        entries = [each for each in before if each["namespace"] != "team-a" or "targetClusterRef" in each]
        entries += [{"namespace": "team-a", "allowedRoles": roles}] if assigned else []
        await set_assignments(stage, entries)
        yield


Tenants = Callable[..., Tenant]
