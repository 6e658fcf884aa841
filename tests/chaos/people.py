"""What tenants, the plane's owner and administrators do during a run. An action that meets a fault is dropped."""

import asyncio
import random
import secrets
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.parts import mariadb, planes, rabbitmq
from tests.chaos.bundles import Bundle, State
from tests.support.stack.stage import CP, PLANES, Object, Stage

_GENERATIONS = {
    "KeystoneUser": "passwordGeneration",
    "RabbitMQVhost": "passwordGeneration",
    "KeystoneApplicationCredential": "credentialGeneration",
}


@dataclass(frozen=True)
class Foreign:
    """A resource that was made by hand. `row` is how it read then, and a user has `password`."""

    collection: str
    id: str
    row: Object
    password: str = ""


class People:
    """`done` counts the actions, `foreign` has what was made by hand, and `revoked` the newly disabled bundles."""

    def __init__(self, stage: Stage, bundles: list[Bundle], seed: int) -> None:
        self.stage, self.bundles = stage, bundles
        self.done = Counter[str]()
        self.foreign: list[Foreign] = []
        self.revoked: list[Bundle] = []
        self._dice = random.Random(f"people {seed}")

    async def act(self) -> None:
        """One action. Most have several steps, and a fault may end them at any."""
        if self.revoked:
            await self._attempt(self.try_to_get_back_in, self.revoked.pop(0))
            return
        bundle = self._dice.choice(self.bundles)
        choices = {
            State.ABSENT: (self.place, self.place, self.restore, self.make_by_hand),
            State.PLACED: (
                self.edit,
                self.rotate,
                self.rotate,
                self.delete,
                self.delete,
                self.make_by_hand,
                self.relist,
            ),
            State.LEAVING: (self.delete,),
        }
        await self._attempt(self._dice.choice(choices[bundle.state]), bundle)

    async def _attempt(self, action: Callable[[Bundle], Awaitable[bool | None]], bundle: Bundle) -> None:
        try:
            self.done[action.__name__] += await action(bundle) is not False
        except Exception:
            self.done["met a fault"] += 1

    async def place(self, bundle: Bundle) -> None:
        await self._bring_project_along(bundle)
        bundle.state = State.PLACED
        bodies = [order.body for order in bundle.orders]
        await kube.apply(self.stage.stack, bundle.cluster, self._dice.sample(bodies, len(bodies)))
        if bundle.sort in ("service", "entry"):  # an apply keeps the endpoints that a restore has written
            first = bundle.first
            where = (bundle.cluster, first.resource, first.namespace, first.name)
            await kube.patch(self.stage.stack, *where, {"spec": first.body["spec"]})

    async def _bring_project_along(self, bundle: Bundle) -> None:
        """Before a lasting tenant orders again, the plane allows the project that it has in Keystone."""
        if not bundle.lasting or bundle.state is not State.ABSENT:
            return
        keystone = self.stage.keystone
        rows = await keystone.projects(name=bundle.name)
        if bundle.cluster == "target":
            fields = {"name": bundle.name, "domain_id": "default", "description": "by hand", "tags": ["theirs"]}
            rows = rows or [await keystone.create("projects", **fields)]
            if not bundle.kept_id:
                (group,), (role,) = await keystone.groups(planes.GROUP), await keystone.roles("member")
                await keystone.request("PUT", f"/projects/{rows[0]['id']}/groups/{group['id']}/roles/{role['id']}")
                self.foreign.append(Foreign("projects", rows[0]["id"], rows[0]))
        if rows:
            bundle.kept_id = bundle.kept_id or rows[0]["id"]
            bundle.project.spec = {"existing": True}
            await self.relist(everybody=True)

    async def edit(self, bundle: Bundle) -> None:
        bundle.edit(self._dice)
        await self.place(bundle)

    async def rotate(self, bundle: Bundle) -> None:
        if bundle.sort == "database":
            await bundle.first.annotate(**{"c5c3.io/refresh-credential": secrets.token_hex(4)})
        for order in bundle.orders:
            if field := _GENERATIONS.get(order.body["kind"]):
                order.spec[field] = ((await order.status()).get(field) or 0) + 1
            elif order.body["kind"] == "CredentialRotation":
                order.spec["gracePeriodDays"] = order.spec.get("gracePeriodDays", 0) + 1  # any edit asks again
        await self.place(bundle)

    async def try_to_get_back_in(self, bundle: Bundle) -> bool:
        """A tenant whose user was disabled asks for new credentials."""
        if bundle.state is not State.PLACED:
            return False
        await self.rotate(bundle)
        return True

    async def delete(self, bundle: Bundle) -> bool:
        """Makes a backup first. A bundle is absent once all its orders are gone."""
        live = {order.workflow_id: found for order in bundle.orders if (found := await order.live())}
        is_new, bundle.state = bundle.state is State.PLACED, State.LEAVING if live else State.ABSENT
        if is_new:
            bundle.backup = live
        if bundle.lasting and not bundle.kept_id:
            bundle.kept_id = live.get(bundle.project.workflow_id, {}).get("status", {}).get("projectID", "")
        for order in self._dice.sample(bundle.orders, len(bundle.orders)):
            await order.delete()
        return is_new

    async def restore(self, bundle: Bundle) -> bool:
        """Restores the deleted orders as Velero does by default: with their finalizers and without status."""
        if not bundle.backup:
            return False
        await self._bring_project_along(bundle)
        bundle.state = State.PLACED
        where = (self.stage.stack, bundle.cluster)
        for order in (each for each in bundle.orders if each.workflow_id in bundle.backup):
            saved = bundle.backup[order.workflow_id]
            meta = {key: saved["metadata"].get(key) for key in ("name", "namespace", "annotations", "finalizers")}
            path = await asyncio.to_thread(Api(kube.kubeconfig(*where)).path, order.resource, order.namespace)
            await kube.call(*where, "POST", path, {**order.body, "metadata": meta})
        await self.place(bundle)
        return True

    async def relist(self, _bundle: Bundle | None = None, *, everybody: bool = False) -> None:
        """Takes team-a off one of the plane's lists, or puts it back on all."""
        entries, services = list(planes.managed(self.stage.stack).spec["namespaceAssignments"]), ["team-a", "team-b"]
        for number, cluster in ((0, "management"), (2, "target")):
            kept = [each for each in self.bundles if each.kept_id and each.cluster == cluster]
            projects = [{"name": each.name, "domainName": "Default", "id": each.kept_id} for each in kept]
            entries[number] = {**entries[number], "allowedProjects": projects}
        match 9 if everybody else self._dice.randrange(9):
            case 0:
                del entries[0]
            case 1:
                del entries[2]
            case 2:
                del services[0]
            case 3:
                del entries[self._dice.choice((0, 2))]["allowedProjects"]
        spec = {"namespaceAssignments": entries, "korc": {"serviceRegistrations": {"allowedNamespaces": services}}}
        await kube.patch(self.stage.stack, "management", PLANES, CP.namespace, CP.name, {"spec": spec})

    async def make_by_hand(self, bundle: Bundle) -> bool:
        """Makes a resource with a contested bundle's name. It stays until the run ends.

        Keystone refuses a second user or project of a name. A schema or vhost is made only while no order has it.
        """
        if not bundle.contested or (bundle.sort in ("database", "vhost") and bundle.state is not State.ABSENT):
            return False
        if bundle.sort in ("database", "vhost") and any(bundle.name in each.id for each in self.foreign):
            return False
        stack, name = self.stage.stack, bundle.name
        if bundle.sort == "database":
            await asyncio.to_thread(mariadb.execute, stack, (f"CREATE DATABASE {name}", ()))
            self.foreign.append(Foreign("schemas", name, {"name": name}))
        elif bundle.sort == "vhost":
            row = {"name": bundle.first.vhost, "description": "by hand"}
            await rabbitmq.request(stack, "PUT", f"/vhosts/{row['name']}", {"description": row["description"]})
            self.foreign.append(Foreign("vhosts", row["name"], row))
        else:
            await self._make_in_keystone(bundle)
        return True

    async def _make_in_keystone(self, bundle: Bundle) -> None:
        """The description also identifies a resource whose creation was not answered."""
        choices = {
            "tenant": ("users", "projects"),
            "service": ("users", "projects", "services"),
            "entry": ("services",),
        }
        collection, password = self._dice.choice(choices[bundle.sort]), ""
        fields = {"type": bundle.name} if collection == "services" else {"domain_id": "default"}
        if collection == "users":
            fields["password"] = password = secrets.token_hex(8)
        row = await self.stage.keystone.create(collection, name=bundle.name, description="by hand", **fields)
        self.foreign.append(Foreign(collection, row["id"], row, password))

    async def give_up_project(self, bundle: Bundle) -> None:
        """Deletes the project that a lasting tenant has left, and takes it off the plane."""
        for row in await self.stage.keystone.projects(name=bundle.name):
            await self.stage.keystone.delete("projects", row["id"])
        bundle.kept_id = ""
        await self.relist(everybody=True)

    async def remove(self, made: Foreign) -> None:
        self.foreign.remove(made)
        if made.collection == "schemas":
            await asyncio.to_thread(mariadb.execute, self.stage.stack, (f"DROP DATABASE {made.id}", ()))
        elif made.collection == "vhosts":
            await rabbitmq.request(self.stage.stack, "DELETE", f"/vhosts/{made.id}")
        else:
            await self.stage.keystone.delete(made.collection, made.id)
