"""Orders in different stable states, for the tests of the command line."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from deploy.local import kube
from tests.support.command_line import Output, run
from tests.support.stack.databases import ORDERS as DATABASES
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import CP, TARGET, Object, Order, Plane, Stage, condition, unique, until
from tests.support.waiting import next_second


@dataclass
class Scene:
    """Projects, a service and a database, each in a different stable state.

    held  is being deleted, and waits for a KeystoneApplicationCredential
    """

    stage: Stage
    ready: Order
    afar: Order
    refused: Order
    lost: Order
    held: Order
    service: Service
    database: str

    async def run(self, *words: str, **more: object) -> Output:
        said = await run(self.stage.stack, *words, **more)  # type: ignore[arg-type]
        assert not [secret for secret in self.stage.secrets if secret in said.out + said.err]
        return said


@asynccontextmanager
async def staged(stage: Stage) -> AsyncIterator[Scene]:
    here = stage.stack
    ready, held = stage.order(unique("listed")), stage.order(unique("held"))
    afar = stage.order(unique("afar"), cluster="target")
    refused = stage.order(unique("refused"), project="admin")
    lost = stage.order(unique("lost"), plane=Plane("no-such-plane", "openstack"))
    name = unique("served")
    service = Service(stage, name, "team-b", CP, catalog("public"), account(f"{name}-project", "member"))
    database = unique("reports")
    body = {
        "apiVersion": "c5c3.io/v1alpha1", "kind": "MariaDBDatabase",
        "metadata": {"name": database, "namespace": "team-a"},
        "spec": {"controlPlaneRef": {"name": CP.name, "namespace": CP.namespace}, "deletionPolicy": "Delete"},
    }  # fmt: skip
    blocker = {
        "apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneApplicationCredential",
        "metadata": {"name": held.name, "namespace": "team-a"},
        "spec": {"controlPlaneRef": {"name": "cp", "namespace": "openstack"},
                 "userRef": {"name": "somebody"}, "projectRef": {"name": held.name}},
    }  # fmt: skip
    orders = (ready, held, afar, refused, lost)

    async def live_database() -> Object | None:
        return await kube.get(here, "management", DATABASES, "team-a", database)

    try:
        await asyncio.gather(*(order.place() for order in orders), service.place())
        await kube.apply(here, "management", [body, blocker])
        await asyncio.gather(ready.is_ready(), afar.is_ready(), held.is_ready(), service.is_ready(120))
        await asyncio.gather(refused.reads("ProjectCollision"), lost.reads("ControlPlaneNotFound"))
        await until(live_database, lambda live: condition(live, "Ready").get("status") == "True", 120)
        await next_second()
        await held.delete()
        await held.reads("ReferencedByApplicationCredentials")
        yield Scene(stage, ready, afar, refused, lost, held, service, database)
    finally:
        await stage.delete("management", "keystoneapplicationcredentials.c5c3.io", "team-a", held.name)
        await stage.delete("management", DATABASES, "team-a", database)
        await asyncio.gather(*(order.delete() for order in orders), service.delete())
        await asyncio.gather(*(order.gone(120) for order in orders), service.gone(120))
        await until(live_database, lambda live: live is None, 120)


def place_of(order: Order) -> str:
    return f"{order.namespace}/{order.name}" + (f"@{TARGET}" if order.cluster == "target" else "")
