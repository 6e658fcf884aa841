"""A backup is restored by the steps of the operating page. The orders are served, deleted, and leave nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.parts import planes, rabbitmq
from tests.support.stack.client import new_database, refreshed, rotated
from tests.support.stack.databases import DATABASES, GENERATORS
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import CP, Object, Stage, unique, until
from tests.support.stack.tenants import CHILD_RESOURCES, Tenants
from tests.support.stack.vhosts import Vhost, opens
from workflows.registry import REGISTRY

RESTORED = ("name", "namespace", "labels", "annotations", "finalizers")
"""The metadata that Velero restores (pkg/restore/restore.go). It restores Secrets first, and status on request."""


async def restore_and_delete(
    real_stack: Stage, tenants: Tenants, register: Callable[..., Service], *, status: bool, older: bool
) -> None:
    """A CredentialRotation is left out, because its page says to delete it once it is done.

    status  the backup has the objects' status
    older   every credential is rotated between the backup and the loss
    """
    at = (real_stack.stack, "management")
    tenant, database = tenants("restored"), new_database(real_stack, "restored")
    user, credential = tenant.user, tenant.credential
    credential.spec["rotation"] = {"gracePeriod": "0s"}
    service = register("restored", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    declared = {"serviceType": unique("type"), "endpoints": endpoints("public")}
    entry = Entry(real_stack, "KeystoneCatalogEntry", unique("entry"), "team-a", "management", CP, declared)
    declared = {"deletionPolicy": "Delete", "rotation": {"gracePeriod": "0s"}}
    vhost = Vhost(real_stack, "RabbitMQVhost", unique("jobs"), "team-a", "management", CP, declared)
    orders = (*tenant.orders, service, database, entry, vhost)
    assert {order.body["kind"] for order in orders} == {kind.name for kind in REGISTRY} - {"CredentialRotation"}
    await asyncio.gather(*(order.place() for order in orders))
    for order in orders:
        await order.is_ready()
    await rotated(service)
    table = f"{database.effective}.kept"
    await database.sql(await database.delivered(), f"CREATE TABLE {table} AS SELECT 42 AS answer")
    await database.settles()
    await vhost.send("kept")

    async def scale_broker(replicas: int) -> None:
        """At zero the topology operator releases its objects and deletes nothing. Its webhooks have to stay."""
        await kube.patch(*at, rabbitmq.CLUSTERS, CP.namespace, planes.RABBITMQ, {"spec": {"replicas": replicas}})

    async def objects() -> list[tuple[str, Object]]:
        kinds = {*CHILD_RESOURCES.values(), DATABASES, GENERATORS, *(order.resource for order in orders)}
        return [
            (kind, live)
            for namespace in (CP.namespace, tenant.namespace)
            for kind in sorted(kinds, key=lambda kind: (kind != "secrets", kind))
            for live in await kube.items(*at, kind, namespace)
            if any(order.name in str(live["metadata"]) for order in orders)
        ]

    async def rows() -> list[list[str]]:
        keystone = real_stack.keystone
        found = [await read() for read in (service.service_rows, service.user_rows, service.project_rows, entry.rows)]
        found += [await keystone.users(name=tenant.name), await keystone.projects(name=tenant.name)]
        return [[row["id"] for row in each] for each in found]

    backup, before, saved_credential = await objects(), await rows(), await credential.delivered()
    saved_url = await vhost.url()
    if older:
        await vhost.handle.execute_update("rotate")
        await until(vhost.users, [2].__eq__)
        await asyncio.gather(rotated(service), refreshed(database), user.handle.execute_update("rotate"))
        await user.ready_with(passwordGeneration=2)
        await credential.handle.execute_update("rotate")
        await credential.ready_with(credentialGeneration=2, previousCredentialGeneration=None)
    lost = await objects()
    async with real_stack.without("worker", "watcher", "korc", "standin-roleassignment"):
        async with real_stack.without("external-secrets"):  # the objects are lost, and what they stand for stays
            await database.estate.patch(DATABASES, f"{database.prefix}-database", {"spec": {"cleanupPolicy": "Skip"}})
            await scale_broker(0)
            places = [(kind, live["metadata"]["namespace"], live["metadata"]["name"]) for kind, live in lost]
            for each in places:
                await kube.patch(*at, *each, {"metadata": {"finalizers": None}})
            for each in places:
                await real_stack.delete("management", *each)
            await asyncio.gather(*(order.handle.terminate() for order in orders))
            await until(objects, lambda found: not found)
        for kind, saved in backup:
            meta = {key: value for key, value in saved["metadata"].items() if key in RESTORED}
            path = Api(kube.kubeconfig(*at)).path(kind, meta["namespace"])
            await kube.call(*at, "POST", f"{path}?fieldManager=velero", {**saved, "metadata": meta})
            if status and "status" in saved:
                await kube.patch(*at, kind, meta["namespace"], meta["name"], {"status": saved["status"]}, "status")
        await scale_broker(1)
        await real_stack.start("korc", "standin-roleassignment")

    for order in orders:
        await until(order.open_runs, bool)
        await order.handle.execute_update("resync_now")
    for order in (user, service, database):
        await order.is_ready()
    if not older:
        assert await service.logs_in()
        assert await user.logs_in()
    # The page asks for these rotations if a password is older than Keystone's.
    await asyncio.gather(rotated(service), refreshed(database), user.handle.execute_update("rotate"))
    await user.ready_with(passwordGeneration=2)
    await credential.ready_with(credentialGeneration=3 if older else 2, previousCredentialGeneration=None)
    for order in orders:
        await order.is_ready()
    assert (await rows(), await tenant.roles()) == (before, {"member"})
    assert all([await service.logs_in(), await user.logs_in(), await credential.logs_in()])
    assert await credential.logs_in(saved_credential) is None
    generations = [2, 3] if older else [2]
    await until(tenant.credentials, lambda found: sorted(int(each["name"][-1]) for each in found) == generations)
    if older:
        await credential.says("CredentialReady", f"{credential.prefix}credential-v2")
    assert await database.sql(await database.delivered(), f"SELECT * FROM {table}") == [(42,)]
    await until(vhost.users, [3 if older else 2].__eq__)
    assert (await vhost.receive(), await opens(saved_url), list(await entry.urls())) == ("kept", False, ["public"])

    await asyncio.gather(*(order.delete() for order in orders))
    for order in orders:
        await order.gone()
    await service.left_nothing()
    await database.left_nothing()
    assert (await objects(), await vhost.users(), await vhost.row()) == ([], [], None)
    assert await rows() == [[]] * len(before)
