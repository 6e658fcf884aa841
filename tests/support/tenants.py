"""Reconciles a tenant's orders without Temporal.

The product and the fake controllers take turns, so nothing waits and each state between two turns can be checked. Names
and labels are spelled out here instead of imported, because they are part of the interface.
"""

import hashlib
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Any

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import SECRET, Kind
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import Verdict
from activities.api.steps.payloads import RemovalOutcome, RotationRequest
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Object
from tests.support.fakes.external_secrets import FakeExternalSecrets
from tests.support.fakes.korc import INSTALLED as KORC_KINDS
from tests.support.fakes.korc import FakeKorc
from tests.support.hooks import Call, Meddled
from tests.support.registry import REGISTRY
from tests.support.services import Registered
from tests.support.world import TARGET, World, run

USER, PROJECT, SERVICE = "KeystoneUser", "KeystoneProject", "KeystoneService"
ROLE, CREDENTIAL = "KeystoneRoleAssignment", "KeystoneApplicationCredential"
READY = {
    USER: ("UserProvisioned", "Delivered"),
    PROJECT: ("ProjectProvisioned",),
    ROLE: ("RoleAssigned",),
    CREDENTIAL: ("CredentialMinted", "Delivered"),
}

_NAMES = {USER: "owner", PROJECT: "shop", ROLE: "grant", CREDENTIAL: "app", SERVICE: "images"}
_PAIR = {"userRef": {"name": "owner"}, "projectRef": {"name": "shop"}}
_SPECS: Object = {ROLE: {**_PAIR, "role": "member"}, CREDENTIAL: _PAIR}
_CONTROLLED = {
    USER: (kinds.KORC_DOMAIN, kinds.KORC_USER),
    PROJECT: (kinds.KORC_DOMAIN, kinds.KORC_PROJECT),
    ROLE: (kinds.KORC_DOMAIN, kinds.KORC_PROJECT, kinds.KORC_USER, kinds.KORC_ROLE, kinds.KORC_ROLE_ASSIGNMENT),
    CREDENTIAL: (kinds.KORC_DOMAIN, kinds.KORC_PROJECT, kinds.KORC_USER, kinds.KORC_APPLICATION_CREDENTIAL),
    SERVICE: KORC_KINDS,
}
_STEMS = {
    "user": kinds.KORC_USER,
    "project": kinds.KORC_PROJECT,
    "role": kinds.KORC_ROLE,
    "assignment": kinds.KORC_ROLE_ASSIGNMENT,
    "credential": kinds.KORC_APPLICATION_CREDENTIAL,
    "endpoint": kinds.KORC_ENDPOINT,
    "region": kinds.KORC_ENDPOINT,
    "backup": kinds.PUSH_SECRET,
}


@cache
def prefix(ref: OrderRef) -> str:
    if ref.kind == SERVICE:
        return REGISTRY[SERVICE].marks(ref, "").prefix
    digest = hashlib.sha256(f"{ref.cluster}/{ref.namespace}/{ref.name}".encode()).hexdigest()[:8]
    return f"{ref.name}-{digest}-{ref.kind.removeprefix('Keystone').lower()}-"


def labels(ref: OrderRef) -> dict[str, str]:
    keys = ("name", "namespace") if ref.kind == SERVICE else ("name", "namespace", "cluster")
    return {f"c5c3.io/{ref.kind.lower()}-{key}": getattr(ref, key) for key in keys}


def ago(**units: float) -> str:
    return f"{datetime.now(UTC) - timedelta(**units):%Y-%m-%dT%H:%M:%SZ}"


def hours(start: str, end: str) -> float:
    return (datetime.fromisoformat(end) - datetime.fromisoformat(start)) / timedelta(hours=1)


def encoded(values: Mapping[str, str]) -> dict[str, str]:
    return {key: b64encode(value.encode()).decode() for key, value in values.items()}


class Tenant:
    """operator  the product's connection to the management cluster
    pushes    False while External Secrets is down
    """

    def __init__(self, world: World) -> None:
        self.world = world
        self.registered = Registered(world)
        self.operator = Meddled(world.clusters.management)
        self._controllers = Meddled(world.admin)
        self.korc = FakeKorc(self._controllers, world.plane_ns, world.keystone)
        self.keystone = world.keystone
        self.eso = FakeExternalSecrets(self._controllers, world.plane_ns)
        self.service_eso = FakeExternalSecrets(self._controllers, world.order_ns)
        self.pushes = True

    async def edit_plane(self, **spec: Any) -> None:
        await self.world.admin.patch(kinds.CONTROL_PLANE, self.world.plane_ns, "cp", {"spec": spec})

    async def allow(self, *roles: str) -> None:
        entries = [{**entry, "allowedRoles": roles} for entry in self.world.entries("", TARGET)]
        await self.edit_plane(namespaceAssignments=entries)

    async def order(self, kind: str, name: str = "", *, cluster: str = "", plane: str = "cp", **spec: Any) -> Order:
        ref = OrderRef(kind=kind, cluster=cluster, namespace=self.world.order_ns, name=name or _NAMES[kind])
        spec = {"controlPlaneRef": {"name": plane, "namespace": self.world.plane_ns}, **_SPECS.get(kind, {}), **spec}
        body = {"metadata": {"name": ref.name, "namespace": ref.namespace}, "spec": spec}
        await self.world.home(cluster).create(REGISTRY.resources[kind], body)
        return Order(self, ref)

    async def respond(self, kind: str) -> bool:
        """The turn of the controllers that orders of this kind need. True if they have written."""
        self._controllers.calls.clear()
        await self.korc.turn(_CONTROLLED[kind])
        if self.pushes and REGISTRY[kind].delivers_secret:
            await (self.service_eso if kind == SERVICE else self.eso).turn()
        return any(call.writes for call in self._controllers.calls)

    @contextmanager
    def refusing(self, request: str, *, unserved: bool = False) -> Iterator[None]:
        """Rejects the product's requests of one form, such as `GET secrets`."""

        async def refuse(call: Call) -> None:
            if str(call) == request:
                raise NotServed(request, 404, "", "") if unserved else ClusterError(request, 403, "Forbidden", "")

        self.operator.before = refuse
        yield
        self.operator.before = None

    @contextmanager
    def untouched(self, *but: str) -> Iterator[None]:
        """Checks that the product writes nothing but orders, and the resources with these plurals."""
        start = len(self.operator.calls)
        yield
        written = [call for call in self.operator.calls[start:] if call.writes]
        others = [f"{call} {call.name}" for call in written if not call.plural.startswith(("keystone", *but))]
        assert not others, others


class Order:
    """One order, with the verdicts of its last reconciliation. `order["user"]` is the child with that suffix."""

    def __init__(self, tenant: Tenant, ref: OrderRef) -> None:
        self.tenant, self.world, self.ref, self.kind = tenant, tenant.world, ref, REGISTRY[ref.kind]
        self.delivered = Child(self, SECRET, f"{ref.name}-credentials", beside_order=True)

    def __getitem__(self, suffix: str) -> Child:
        return Child(self, _STEMS.get(suffix.split("-")[0], SECRET), prefix(self.ref) + suffix)

    @property
    def verdicts(self) -> tuple[Verdict, ...]:
        return self.world.verdicts.get(self.ref, ())

    @property
    def reasons(self) -> tuple[str, ...]:
        return tuple(verdict.reason for verdict in self.verdicts)

    async def status(self) -> Object:
        """Without the conditions and their generation."""
        found = (await self.world.live(self.ref))["status"]
        return {key: value for key, value in found.items() if key not in ("conditions", "observedGeneration")}

    async def children(self, stem: str = "") -> set[str]:
        """The suffixes of the children that are not being deleted."""
        found = set()
        installed = {each.resource for each in self.kind.children} - {kinds.KORC_REGION}
        for kind in {self[stem].kind} if stem else installed:
            items = (await self.world.admin.list(kind, self.world.plane_ns, labels=labels(self.ref)))["items"]
            found |= {each["metadata"]["name"] for each in items if "deletionTimestamp" not in each["metadata"]}
        return {name.removeprefix(prefix(self.ref)) for name in found if name.startswith(self[stem].name)}

    async def patch(self, body: Object, sub: str | None = None) -> None:
        ref = self.ref
        await self.world.home(ref.cluster).patch(self.kind.resource, ref.namespace, ref.name, body, sub=sub)

    async def edit(self, **spec: Any) -> None:
        await self.patch({"spec": spec})

    async def set_status(self, **fields: Any) -> None:
        await self.patch({"status": fields}, "status")

    async def lose_status(self) -> None:
        await self.patch({"status": None}, "status")

    async def delete(self) -> None:
        await self.world.delete(self.ref)

    async def reconcile(self, *, report: bool = True) -> tuple[str, ...]:
        """Runs the activities of one reconciliation. Returns the reasons."""
        await self.world.reconcile(self.ref, report=report, raising=False)
        return self.reasons

    async def reads(self, reason: str, requeue: float | None, *words: str, on: int = 0) -> Verdict:
        """Reconciles, and checks the verdict of one condition."""
        await self.reconcile()
        verdict = self.verdicts[on]
        assert (verdict.reason, verdict.requeue_after) == (reason, requeue), verdict
        assert all(word in verdict.message for word in words), verdict
        return verdict

    async def fails(self, reason: str, *words: str, on: int = 0) -> None:
        """Reconciles, and checks that a step has raised an error."""
        assert (await self.reads(reason, None, *words, on=on)).trouble

    async def settle(self) -> tuple[str, ...]:
        """Takes turns with the controllers until they have nothing to do. Returns the reasons."""
        for _ in range(20):
            await self.reconcile()
            if not await self.tenant.respond(self.ref.kind):
                return self.reasons
        raise AssertionError(f"{self.ref.key} does not settle: {self.verdicts}")

    async def converge(self) -> Object:
        """Settles as Ready with nothing pending. Returns the status."""
        await self.settle()
        if any(verdict.requeue_after for verdict in self.verdicts):  # the last delivery may allow another write
            await self.settle()
        assert all(verdict.status and not verdict.requeue_after for verdict in self.verdicts), self.verdicts
        return await self.status()

    async def rotate(self, generation: int) -> None:
        """The activity of the update `rotate`."""
        request = RotationRequest(inputs=await self.world.inputs(self.ref), generation=generation)
        await run(self.world.steps.activities[self.kind.rotation.activity], request)

    async def tear_down(self) -> RemovalOutcome:
        """Runs the activities of one reconciliation of a deleted order."""
        return await self.world.torn_down(self.ref)

    async def remove(self) -> None:
        await self.delete()
        for _ in range(16):
            if await self.world.find(self.ref) is None:
                return
            left = await self.tear_down()
            await self.tenant.respond(self.ref.kind)
        raise AssertionError(left)


class Child:
    """The object with a child's name, as an administrator reads and writes it."""

    def __init__(self, order: Order, kind: Kind, name: str, *, beside_order: bool = False) -> None:
        self._order, self.kind, self.name = order, kind, name
        self._cluster = order.world.home(order.ref.cluster if beside_order else "")
        self._namespace = order.ref.namespace if beside_order else order.world.plane_ns

    async def get(self) -> Object:
        """Empty if it does not exist."""
        return await self._cluster.get(self.kind, self._namespace, self.name) or {}

    async def values(self) -> dict[str, str]:
        return {key: b64decode(value).decode() for key, value in (await self.get())["data"].items()}

    async def create(self, body: Object, **meta: Any) -> Object:
        meta = {"name": self.name, "namespace": self._namespace, "labels": labels(self._order.ref), **meta}
        return await self._cluster.create(self.kind, {**body, "metadata": meta})

    async def patch(self, body: Object, sub: str | None = None) -> Object:
        return await self._cluster.patch(self.kind, self._namespace, self.name, body, sub=sub)

    async def delete(self) -> None:
        await self._cluster.delete(self.kind, self._namespace, self.name, (await self.get())["metadata"]["uid"])

    async def fail(self, message: str) -> None:
        """K-ORC gives up, because Keystone has rejected the request with this message."""
        message = f"Expected HTTP response code [201], but got 400 instead: {message}"
        await self._order.tenant.korc.of(self.kind.kind).terminal(self.name, message)
