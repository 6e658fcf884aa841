"""A backup is restored by the steps of the operating page. The orders are served, deleted, and leave nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest

from deploy.local import kube
from deploy.local.api import Api
from tests.prove.client import new_database, refreshed, rotated
from tests.support.stack.databases import DATABASES, GENERATORS
from tests.support.stack.services import RESOURCES, Service, account, catalog
from tests.support.stack.stage import CP, Object, Order, Stage, until

pytestmark = pytest.mark.timeout(900)

RESTORED = ("name", "namespace", "labels", "annotations", "finalizers")
"""The metadata that Velero restores (pkg/restore/restore.go). It restores Secrets first, and status on request."""


@pytest.mark.parametrize("status", [False, True], ids=["without status", "with status"])
async def test_restored_orders_are_served_and_leave_nothing(
    real_stack: Stage, place: Callable[..., Order], register: Callable[..., Service], status: bool
) -> None:
    at = (real_stack.stack, "management")
    project, database = place("restored"), new_database(real_stack, "restored")
    service = register("restored", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    orders = (project, service, database)
    for order in orders:
        await order.place()
        await order.is_ready()
    await rotated(service)
    table = f"{database.effective}.kept"
    await database.sql(await database.delivered(), f"CREATE TABLE {table} AS SELECT 42 AS answer")
    await database.settles()

    async def objects() -> list[tuple[str, Object]]:
        kinds = {*RESOURCES.values(), DATABASES, GENERATORS, *(order.resource for order in orders)}
        return [
            (kind, live)
            for namespace in (CP.namespace, project.namespace)
            for kind in sorted(kinds, key=lambda kind: (kind != "secrets", kind))
            for live in await kube.items(*at, kind, namespace)
            if any(order.name in str(live["metadata"]) for order in orders)
        ]

    async def rows() -> list[list[Object]]:
        return [await read() for read in (project.rows, service.service_rows, service.user_rows, service.project_rows)]

    backup, before = await objects(), await rows()
    async with real_stack.without("worker", "watcher", "korc", "standin-roleassignment"):
        async with real_stack.without("external-secrets"):  # the objects are lost, and what they stand for stays
            await database.estate.patch(DATABASES, f"{database.prefix}-database", {"spec": {"cleanupPolicy": "Skip"}})
            places = [(kind, live["metadata"]["namespace"], live["metadata"]["name"]) for kind, live in backup]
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
        await real_stack.start("korc", "standin-roleassignment")

    for order in orders:
        await until(order.open_runs, bool)
        await order.handle.execute_update("resync_now")
        await order.is_ready()
    assert await rows() == before
    assert await service.logs_in()
    await asyncio.gather(rotated(service), refreshed(database))
    assert await service.logs_in()
    assert await database.sql(await database.delivered(), f"SELECT * FROM {table}") == [(42,)]

    await asyncio.gather(*(order.delete() for order in orders))
    for order in orders:
        await order.gone()
        await order.left_nothing()
    assert await objects() == []
    print(f"\n{len(backup)} objects restored")
