"""The promise of an upgrade and of a rollback, on orders of every kind that the first release serves.

Afterwards the ids in Keystone, the delivered Secrets, the finalizers and the logins are as before, and every order is
served. No check sends a signal or an update, because that could help an order which the release would leave alone.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial

import yaml

from deploy.local import kube
from tests.support.stack.admins import administrator, saved
from tests.support.stack.databases import Database
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.kinds import Values, check_removal, delivered_to, keystone_ids, kind_of, unplaced_orders, works
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import CP, LEASES, Object, Placed, Plane, Stage, condition, unique, until
from tests.support.stack.tenants import Ordered, Tenant
from tests.support.stack.vhosts import Vhost
from tests.support.upgrades.installing import Release, install

REVOKED = "team-b"


async def patch(order: Placed, change: Object) -> None:
    await kube.patch(order.stage.stack, order.cluster, order.resource, order.namespace, order.name, change)


async def pause(order: Placed) -> None:
    await patch(order, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
    await until(order.live, lambda live: "paused" in condition(live, "Ready")["message"].lower())


async def unpause(order: Placed) -> None:
    await patch(order, {"metadata": {"annotations": {"c5c3.io/paused": None}}})
    await until(order.live, lambda live: "paused" not in condition(live, "Ready")["message"].lower())
    await order.is_ready()


async def acts(order: Placed) -> None:
    """Edits the order or deletes its Secret, and waits until the product has acted on that."""
    if isinstance(order, Service | Entry):
        # External Secrets would restore a service's Secret by itself.
        url = f"https://{unique('moved')}.example.com"
        declared = {"endpoints": [{"interface": "public", "url": url}]}
        await patch(order, {"spec": {"catalog": declared} if isinstance(order, Service) else declared})
        await until(order.stage.keystone.endpoints, lambda rows: url in [row["url"] for row in rows])
        await order.is_ready()
    elif values := await delivered_to(order):
        await order.stage.delete(order.cluster, "secrets", order.namespace, f"{order.name}-credentials")
        await until(partial(delivered_to, order), values.__eq__)
        await order.is_ready()
    elif kind_of(order) != "CredentialRotation":  # it is done, and reacts to nothing
        await pause(order)
        await unpause(order)


@dataclass
class Snapshot:
    """`secrets` and `finalizers` have one item for each order."""

    ids: set[tuple[object, ...]]
    secrets: list[Values] = field(repr=False)
    finalizers: list[list[str]]


@dataclass
class Installation:
    """The orders of the proof.

    served   Ready orders
    paused   a paused order, which is Ready otherwise
    revoked  the orders of the namespace `REVOKED`, if the release has `revoke`
    valid    logins that have to work although no Secret has them: those in their grace period
    ended    logins that must never work again
    """

    stage: Stage
    served: list[Placed]
    paused: Placed
    revoked: list[Placed]
    valid: list[tuple[Placed, Values]] = field(default_factory=list, repr=False)
    ended: list[tuple[Placed, Values]] = field(default_factory=list, repr=False)

    @property
    def orders(self) -> list[Placed]:
        return [*self.served, self.paused, *self.revoked]

    @property
    def plane(self) -> Plane:
        """The served plane."""
        return next(order.plane for order in self.served if kind_of(order) == "ControlPlane")

    async def snapshot(self) -> Snapshot:
        return Snapshot(
            await keystone_ids(self.stage),
            [await delivered_to(order) for order in self.orders],
            [(await order.live())["metadata"].get("finalizers", []) for order in self.orders],
        )

    async def change_to(self, release: Release, *, gained: Iterable[str] = ()) -> None:
        """Installs the release while a deletion waits for Keystone, and checks the promise.

        gained  keys that the release adds to delivered Secrets
        """
        before = await self.snapshot()
        async with self._waiting_deletion():
            await install(self.stage, release)
        if gained:
            await until(self.snapshot, lambda now: _has_gained(before, now, gained))
        await asyncio.gather(*map(acts, self.served))

        assert "paused" in condition(await self.paused.live(), "Ready")["message"].lower()
        await unpause(self.paused)
        await acts(self.paused)
        await pause(self.paused)

        after = await self.snapshot()
        assert after.ids == before.ids
        assert after.finalizers == before.finalizers
        for order, former, values in zip(self.orders, before.secrets, after.secrets, strict=True):
            kept = {key: value for key, value in values.items() if key in former or key not in gained}
            is_same = kept == former  # not in the assertion, which would print the passwords
            assert is_same, order.workflow_id
        await self._check_logins()

    @asynccontextmanager
    async def _waiting_deletion(self) -> AsyncIterator[None]:
        name = unique("deleted")
        order = await Service(self.stage, name, "team-a", CP, None, account(name, "member")).place()
        await order.is_ready()
        self.ended.append((order, await delivered_to(order)))
        async with self.stage.without("keystone"):
            await order.delete()
            await until(order.live, lambda live: "Deletion waits" in condition(live, "Ready")["message"])
            yield
            assert await order.live()
        await order.gone(120)
        await order.left_nothing()

    async def _check_logins(self) -> None:
        delivered = [(order, await delivered_to(order)) for order in (*self.served, self.paused)]
        for order, values in (*delivered, *self.valid):
            is_accepted = not values or await works(order, values)
            assert is_accepted, order.workflow_id
        for order, values in self.ended:
            is_accepted = await works(order, values)
            assert not is_accepted, order.workflow_id

    async def check_ids_are_recorded(self) -> None:
        """A restore needs the annotation on the children that an earlier release has made, too."""
        names = {order.name for order in self.served}
        for plural in ("projects", "users", "services", "endpoints"):
            children = await kube.items(self.stage.stack, "management", f"{plural}.openstack.k-orc.cloud")
            own = [live for live in children if names & set(live["metadata"].get("labels", {}).values())]
            managed = [live for live in own if "resource" in live["spec"]]
            assert managed
            for live in managed:
                assert live["metadata"]["annotations"]["c5c3.io/keystone-id"] == live["status"]["id"]

    async def resync_all(self) -> None:
        """Each run answers an update. Temporal lets no worker fail such a run, so a rollback has to restart it."""
        results = await asyncio.gather(*(order.resync() for order in self.orders))
        for order, result in zip(self.served, results, strict=False):
            assert result["ready"], (order.workflow_id, result)

    async def failed_runs(self, more: Iterable[Placed]) -> list[str]:
        """The runs of these orders and of `more` that a worker could not replay."""
        runs = [run for order in (*self.orders, *more) for run in await order.runs()]
        return [run.id for run in runs if run.status.name == "FAILED"]

    async def delete_all(self) -> None:
        """Deletes the orders but for the plane. Nothing may be left of them on a cluster, and no login may work."""
        orders = [order for order in self.orders if kind_of(order) != "ControlPlane"]
        logins = [(order, await delivered_to(order)) for order in orders]
        await unpause(self.paused)
        await asyncio.gather(*(order.delete() for order in orders))
        await check_removal(self.stage, orders, [*logins, *self.valid])


def _has_gained(before: Snapshot, now: Snapshot, keys: Iterable[str]) -> bool:
    pairs = zip(before.secrets[:-1], now.secrets, strict=False)  # the paused order is last
    return all(set(keys) <= values.keys() for former, values in pairs if "clouds.yaml" in former)


@asynccontextmanager
async def _served_plane(stage: Stage, release: Release) -> AsyncIterator[Ordered]:
    """A plane from that release's `plane init`. Its login is restricted, as the manual of 0.1.0 has recommended."""
    plane = Plane(unique("upgraded"), "my-cloud")
    async with administrator(stage) as admin, stage.served_namespace(plane):
        clouds = saved(release.tree, mine=await admin.cloud_with_credential())
        words = ["plane", "init", plane.name, "-n", plane.namespace]
        words += ["--assign=team-a=member", "--allow-services=team-a"]
        manifests = list(yaml.safe_load_all(await release.run(stage, *words, OS_CLIENT_CONFIG_FILE=clouds)))
        (spec,) = (each["spec"] for each in manifests if each["kind"] == "ControlPlane")
        spec["namespaceAssignments"][0]["allowCatalogEntries"] = True
        await kube.apply(stage.stack, "management", manifests)
        yield Ordered(stage, "ControlPlane", plane.name, plane.namespace, "management", plane, spec)


def _orders_of(stage: Stage, plane: Plane) -> list[Placed]:
    name = unique("by-credential")
    login = account(name, "member", credentialType="ApplicationCredential")
    entry = {"serviceType": unique("type"), "endpoints": endpoints("public")}
    return [
        *Tenant(stage, unique("tenant"), plane=plane).orders,
        Service(stage, name, "team-a", plane, catalog("public", type_=name), login),
        Entry(stage, "KeystoneCatalogEntry", unique("entry"), "team-a", "management", plane, entry),
    ]


@asynccontextmanager
async def installation(stage: Stage, release: Release) -> AsyncIterator[Installation]:
    """Places the orders while the release is installed. The block has to delete them, and Keystone is as before."""
    ids = await keystone_ids(stage)
    async with AsyncExitStack() as stack:
        served = await stack.enter_async_context(unplaced_orders(stage))
        served = [order for order in served if release.serves(kind_of(order))]
        if release.serves("ControlPlane"):
            plane = await stack.enter_async_context(_served_plane(stage, release))
            served += _orders_of(stage, plane.plane)
        name = unique("paused")
        paused = Service(stage, name, "team-a", CP, catalog("public", type_=name), account(name, "member"))
        revoked = Tenant(stage, unique("revoked"), REVOKED).orders if release.serves("Lockout") else []
        made = Installation(stage, served, paused, list(revoked))
        stack.push_async_callback(_clear, made)

        await asyncio.gather(*(order.place() for order in made.orders))
        if release.serves("ControlPlane"):
            served.append(plane)
        for order in made.orders:
            await order.is_ready(120)
        await asyncio.gather(*(order.settles() for order in made.orders if isinstance(order, Database)))
        await pause(paused)
        await _begin_grace_periods(made)
        if revoked:
            made.ended += [(order, values) for order in revoked if (values := await delivered_to(order))]
            await release.run(stage, "revoke", REVOKED, "--yes")
        yield made
    assert await keystone_ids(stage) == ids


async def _begin_grace_periods(made: Installation) -> None:
    for order in made.served:
        if kind_of(order) == "KeystoneApplicationCredential" or isinstance(order, Vhost):
            former = await delivered_to(order)
            await order.handle.execute_update("rotate")
            await until(partial(delivered_to, order), former.__ne__)
            await order.is_ready()
            made.valid.append((order, former))


async def _clear(made: Installation) -> None:
    """Removes the revoke request, and what a failed test has left."""
    stage = made.stage
    left = [order for order in made.orders if kind_of(order) != "ControlPlane" and await order.live()]
    for order in left:
        await patch(order, {"metadata": {"annotations": {"c5c3.io/paused": None}}})
        await order.delete()
    for order in left:
        await order.gone(120)
    for lease in await kube.items(stage.stack, "management", LEASES, selector="c5c3.io/lockout"):
        await stage.delete("management", LEASES, lease["metadata"]["namespace"], lease["metadata"]["name"])
