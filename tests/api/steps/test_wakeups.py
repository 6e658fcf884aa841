"""The orders that the real watcher signals."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import (
    BROKER_PERMISSION,
    BROKER_USER,
    BROKER_VHOST,
    CONTROL_PLANE,
    KORC_ENDPOINT,
    KORC_SERVICE,
    RABBITMQ_CLUSTER,
    SECRET,
    Kind,
)
from activities.api.orders.identity import OrderRef
from activities.clients.kube.clusters import REGISTRATION_LABEL
from deploy.local import kube
from tests.support import reference_orders as given
from tests.support.registry import REGISTRY
from tests.support.tenants import CREDENTIAL, PROJECT, READY, ROLE, USER, Order, Tenant, encoded
from tests.support.waiting import until
from tests.support.watcher.place import RATES, Mine, operator, quiet, watching
from tests.support.watcher.running import running
from tests.support.world import TARGET
from watcher.engine import Engine

pytestmark = pytest.mark.real_server


@asynccontextmanager
async def signals_of(tenant: Tenant, folder: Path) -> AsyncIterator[Mine]:
    signals = Mine(tenant.world.order_ns)
    async with watching(
        await operator(tenant.world.stack, folder), signals, rates=replace(RATES, child_min_interval=0.2)
    ):
        yield signals


@pytest.mark.row("R06")
async def test_orders_created_together_become_ready_through_signals_alone(tenant: Tenant, tmp_path: Path) -> None:
    async with signals_of(tenant, tmp_path) as signals, asyncio.timeout(240):
        orders = [await tenant.order(kind) for kind in (CREDENTIAL, ROLE, PROJECT, USER)]
        while any(order.reasons != READY[order.ref.kind] for order in orders):
            await until(lambda: signals.signalled)
            signalled = signals.take()
            for order in (each for each in orders if each.ref in signalled):
                await order.reconcile()
                while await tenant.respond(order.ref.kind):
                    pass


@pytest.mark.row("U26", "R21", "AC28")
async def test_each_change_signals_exactly_the_orders_that_depend_on_it(tenant: Tenant, tmp_path: Path) -> None:
    user, project = await given.user(tenant), await given.project_of(tenant)
    role, app = await given.assignment(user, project), await given.credential(user)
    other = {"name": "other"}
    namesakes = [await tenant.order(kind, cluster=TARGET) for kind in (USER, ROLE, CREDENTIAL)]
    strangers = [
        await tenant.order(kind, "x", plane="x", userRef=other, projectRef=other) for kind in (ROLE, CREDENTIAL)
    ]

    async def wakes(*orders: Order) -> None:
        expected = {order.ref for order in orders}
        await until(lambda: expected <= set(signals.signalled))
        assert set(await quiet(signals, 0.4)) == expected

    async with signals_of(tenant, tmp_path) as signals:
        await until(lambda: {each.ref for each in (*namesakes, *strangers)} <= set(signals.signalled))
        await quiet(signals, 2)
        for order in (user, role, app):
            await order.patch({"metadata": {"labels": {"edited": "true"}}})
            await wakes(order)
            for child in [order[suffix] for suffix in await order.children()] + [
                order.delivered
            ] * order.kind.delivers_secret:
                await child.delete()
                await wakes(order)
        await namesakes[0]["user"].create(given.managed(name="far"))
        await namesakes[0]["user"].fail("no")
        await wakes(namesakes[0])
        await user.set_status(passwordGeneration=3)
        await wakes(role, app)
        await given.report(project, "ProjectFailed")
        await wakes(role, app)
        await role.set_status(roleID="another")
        await wakes(app)
        await tenant.world.credential(False)
        await wakes(user, project, role, app, *namesakes)
        await wakes(await tenant.order(CREDENTIAL, "second"))
        for kind in (ROLE, CREDENTIAL):
            half = await tenant.order(kind, "half", projectRef=other)
            await wakes(half)
            await half.delete()
            await wakes(half, user)


@pytest.mark.row("U29")
async def test_orders_on_a_target_cluster_follow_the_registrations_current_namespace_lists(
    tenant: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("activities.clients.kube.clusters._RECHECK_SECONDS", 0)
    world, signals = tenant.world, Mine(tenant.world.order_ns)
    world.clusters._namespace = world.plane_ns  # the stack's own registration has no lists
    kubeconfig = kube.kubeconfig(world.stack, "target", "operator").read_text()
    meta = {"name": TARGET, "namespace": world.plane_ns, "labels": REGISTRATION_LABEL}
    await world.admin.create(SECRET, {"metadata": meta, "data": encoded({"kubeconfig": kubeconfig, "namespaces": "x"})})

    async def register(**lists: str) -> None:
        data = {"assignedNamespaces": None, **encoded(lists)}
        await world.admin.patch(SECRET, world.plane_ns, TARGET, {"data": data})

    async def served(order: Order) -> None:
        await until(lambda: order.ref in signals.signalled)
        await order.reads("ProbingForCollision", 10)

    first = await tenant.order(USER, cluster=TARGET)
    async with running(Engine(tenant.operator, signals, world.plane_ns, REGISTRY, rates=RATES)) as engine:
        await until(lambda: not engine.describe_stale_streams(90))
        assert await quiet(signals) == []
        await register(namespaces="x", assignedNamespaces=f" {world.order_ns} ")
        await served(first)
        await register(namespaces=world.order_ns, assignedNamespaces=world.order_ns)
        await quiet(signals, 2)
        second = await tenant.order(USER, "second", cluster=TARGET)
        assert second.ref not in await quiet(signals)
        with pytest.raises(ApplicationError, match="under both namespaces and assignedNamespaces"):
            await second.reconcile()
        await register(namespaces=world.order_ns)
        await served(second)


@pytest.mark.row("Q26", "CE20")
async def test_changes_of_children_plane_and_broker_signal_vhosts_and_catalog_entries(
    tenant: Tenant, tmp_path: Path
) -> None:
    world, admin = tenant.world, tenant.world.admin
    vhost, entry = (
        OrderRef(kind=kind, cluster="", namespace=world.order_ns, name="one")
        for kind in ("RabbitMQVhost", "KeystoneCatalogEntry")
    )
    bus = {"spec": {"infrastructure": {"messaging": {"clusterRef": {"name": "rabbitmq"}}}}}
    await admin.patch(CONTROL_PLANE, world.plane_ns, "cp", bus)
    plane = {"controlPlaneRef": {"name": "cp", "namespace": world.plane_ns}}
    for ref, spec in ((vhost, plane), (entry, {**plane, "serviceType": "dns"})):
        meta = {"name": ref.name, "namespace": ref.namespace}
        await admin.create(REGISTRY[ref.kind].resource, {"metadata": meta, "spec": spec})

    async def wakes(*refs: OrderRef) -> None:
        await until(lambda: set(refs) <= set(signals.signalled))
        assert set(await quiet(signals, 0.4)) == set(refs)

    async def comes_and_goes(ref: OrderRef, kind: Kind, namespace: str, name: str, **body: object) -> None:
        labels = REGISTRY[ref.kind].marks(ref, "").labels
        made = await admin.create(kind, {"metadata": {"name": name, "namespace": namespace, "labels": labels}, **body})
        await quiet(signals, 0.6)
        await admin.delete(kind, namespace, name, made["metadata"]["uid"])
        await wakes(ref)

    on_broker = {"rabbitmqClusterReference": {"name": "rabbitmq"}}
    imported = {
        "cloudCredentialsRef": {"secretName": "a", "cloudName": "a"},
        "managementPolicy": "unmanaged",
        "import": {"id": "1" * 32},
    }
    async with signals_of(tenant, tmp_path) as signals:
        await wakes(vhost, entry)
        for ref, kind, suffix, body in (
            (vhost, BROKER_VHOST, "vhost", {"spec": {**on_broker, "name": "a"}}),
            (vhost, BROKER_USER, "user-v1", {"spec": on_broker}),
            (vhost, BROKER_PERMISSION, "permission-v1", {"spec": {**on_broker, "vhost": "a", "permissions": {}}}),
            (vhost, SECRET, "password-v1", {}),
            (entry, KORC_SERVICE, "service", {"spec": imported}),
            (entry, KORC_ENDPOINT, "endpoint-public", {"spec": imported}),
        ):
            await comes_and_goes(ref, kind, world.plane_ns, REGISTRY[ref.kind].marks(ref, "").prefix + suffix, **body)
        await comes_and_goes(vhost, SECRET, world.order_ns, "one-credentials")
        await admin.create(RABBITMQ_CLUSTER, {"metadata": {"name": "rabbitmq", "namespace": world.plane_ns}})
        await wakes(vhost)
        await admin.patch(RABBITMQ_CLUSTER, world.plane_ns, "rabbitmq", {"spec": {"replicas": 0}})
        await wakes(vhost)
        await world.assign()
        await wakes(vhost, entry)
