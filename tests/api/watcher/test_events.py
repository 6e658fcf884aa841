"""Which events signal which orders, on real API servers with exactly the operator's rights."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    KEYSTONE_APPLICATION_CREDENTIAL,
    KEYSTONE_PROJECT,
    KEYSTONE_ROLE_ASSIGNMENT,
    KORC_PROJECT,
    Kind,
)
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import connect_management
from deploy.local import kube
from deploy.local.part import Stack
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.objects import Object
from tests.support.watcher.place import PLANE_NAMESPACE, Mine, Place, operator, place_on, quiet, watching, woken
from watcher.checks import check_cluster
from watcher.leader import Leader
from watcher.settings import WatcherSettings
from worker.runtime.startup import CannotStart

EDGE = "edge-1"


@pytest.fixture
async def place(api_stack: Stack) -> AsyncIterator[Place]:
    async with place_on(api_stack) as place:
        yield place


def condition(status: str, type_: str = "Available", **more: object) -> Object:
    return {"type": type_, "status": status, "reason": "Progressing", "message": "m", "observedGeneration": 1,
            "lastTransitionTime": "2026-11-30T00:00:00Z", **more}  # fmt: skip


@pytest.mark.row("S21", "S22")
async def test_each_watched_kind_signals_exactly_the_affected_orders_and_our_own_writes_signal_none(
    api_stack: Stack, place: Place, tmp_path: Path
) -> None:
    signaller = Mine(place.namespace)
    home, away = place.ref(), place.ref("far", EDGE)
    async with watching(await operator(api_stack, tmp_path), signaller) as engine:
        await until(lambda: engine.engaged.get(EDGE))
        near = await place.order()
        await woken(signaller, home)
        far = await place.order("far", place.target)
        await woken(signaller, away)
        await place.order("bystander")
        await woken(signaller, place.ref("bystander"))

        await place.status(
            KEYSTONE_PROJECT, near, {"observedGeneration": 1, "conditions": [condition("False", "Ready")]}
        )
        await place.status(KEYSTONE_PROJECT, far, {"observedGeneration": 1}, place.target)
        await place.patch(KEYSTONE_PROJECT, "reporting",
            {"metadata": {"finalizers": ["c5c3.io/keystoneproject-teardown"]}},
        )  # fmt: skip
        assert await quiet(signaller) == [], "our own status and finalizer writes"

        for of in (home, away):
            child = await place.child(f"{of.name}-project", of)
            assert await quiet(signaller) == [], "our own creation of a child"
            await place.status(KORC_PROJECT, child, {"conditions": [condition("False")]})
            await woken(signaller, of)
            await place.status(KORC_PROJECT, child, {"conditions": [condition("True")], "id": "1234"})
            await woken(signaller, of)
            await place.delete(KORC_PROJECT, child)
            await woken(signaller, of)

        await wakes_by_reference(place, signaller, KEYSTONE_ROLE_ASSIGNMENT, {})
        await wakes_by_reference(place, signaller, KEYSTONE_APPLICATION_CREDENTIAL, {})

        plane = await place.create_plane()
        everyone = {home, away, place.ref("bystander")}
        await woken(signaller, *everyone)
        await place.status(CONTROL_PLANE, plane, {"conditions": [condition("False", "AdminCredentialReady")]})
        await woken(signaller, *everyone)
        other = [condition("False", "AdminCredentialReady", message="other words"), condition("True", "Ready")]
        await place.status(CONTROL_PLANE, plane, {"conditions": other})
        assert await quiet(signaller) == [], "a status of the plane's that no gate reads"
        await place.status(CONTROL_PLANE, plane, {"conditions": [condition("True", "AdminCredentialReady")]})
        await woken(signaller, *everyone)
        await place.delete(CONTROL_PLANE, plane)
        await woken(signaller, *everyone)
        await place.patch(KEYSTONE_PROJECT, "reporting", {"metadata": {"finalizers": None}})
        assert engine.describe_stale_streams(90) == []


async def wakes_by_reference(place: Place, signaller: Mine, kind: Kind, spec: Object) -> None:
    """An order that names a project wakes that of its own cluster only when it goes."""
    spec = {
        "controlPlaneRef": {"name": place.plane, "namespace": PLANE_NAMESPACE},
        "userRef": {"name": "u"}, **spec,
    }  # fmt: skip
    if kind == KEYSTONE_ROLE_ASSIGNMENT:
        spec["role"] = "member"
    for cluster, of in ((place.target, place.ref("far", EDGE)), (place.management, place.ref("bystander"))):
        spec["projectRef"], source = {"name": of.name}, of.model_copy(update={"kind": kind.kind, "name": "naming"})
        made = await place.create(
            kind, {"metadata": {"name": "naming", "namespace": place.namespace}, "spec": spec}, cluster
        )
        await woken(signaller, source)
        await place.patch(kind, "naming", {"metadata": {"labels": {"a": "b"}}}, cluster)
        await woken(signaller, source)
        await place.delete(kind, made, cluster)
        await woken(signaller, of, source)


@pytest.mark.row("S18")
async def test_deleted_order_without_our_finalizer_starts_no_workflow(
    api_stack: Stack, place: Place, tmp_path: Path
) -> None:
    signaller = Mine(place.namespace)
    made = await place.order(finalizers=["example.com/foreign"])
    await place.delete(KEYSTONE_PROJECT, made)
    async with watching(await operator(api_stack, tmp_path), signaller) as engine:
        await until(lambda: signaller.signals)
        assert not signaller.started(place.ref()), "nothing is started for it after a cold start"
        await place.patch(KEYSTONE_PROJECT, "reporting", {"metadata": {"labels": {"a": "b"}}})
        held = await place.management.get(KEYSTONE_PROJECT, place.namespace, "reporting")
        assert held
        assert held["metadata"]["finalizers"] == ["example.com/foreign"]
        await place.patch(KEYSTONE_PROJECT, "reporting", {"metadata": {"finalizers": None}})
        await place.order("later")  # on the same watch, so the earlier events have arrived before this one
        await until(lambda: place.ref("later") in signaller.signalled and place.ref() not in engine.queue.unsent)
    assert not signaller.started(place.ref())


async def test_watchers_startup_check_passes_with_the_operators_rbac_rights(api_stack: Stack, tmp_path: Path) -> None:
    cluster = await operator(api_stack, tmp_path)
    await check_cluster(cluster, WatcherSettings(), REGISTRY)
    await cluster.close()


async def test_missing_list_permissions_are_named_in_one_startup_error(api_stack: Stack, tmp_path: Path) -> None:
    cluster = await stranger(api_stack, tmp_path)
    with pytest.raises(CannotStart) as error:
        await check_cluster(cluster, WatcherSettings(), REGISTRY)
    for missing in ("keystoneprojects.c5c3.io", "controlplanes.c5c3.io", "projects.openstack.k-orc.cloud",
                    "secrets in namespace c5c3-clusters", "deploy/rbac"):  # fmt: skip
        assert missing in str(error.value)
    await cluster.close()


async def stranger(stack: Stack, folder: Path) -> Cluster:
    """The management cluster, as a user without rights."""
    path = "/api/v1/namespaces/c5c3-system/serviceaccounts/default/token"
    token: str = (await kube.call(stack, "management", "POST", path, {"spec": {}}))["status"]["token"]
    text = kube.kubeconfig(stack, "management", "operator").read_text()
    config = folder / "stranger"
    old = (await asyncio.to_thread((stack.folder / "kube" / "operator.token").read_text)).strip()
    assert old in text
    config.write_text(text.replace(old, token))
    return await connect_management(config)


async def test_standby_takes_the_leader_lease_after_the_leader_stops_on_a_real_api_server(
    api_stack: Stack, tmp_path: Path
) -> None:
    cluster = await operator(api_stack, tmp_path)
    terms: list[str] = []

    async def lead(name: str) -> None:
        terms.append(name)
        await asyncio.sleep(3600)

    def replica(name: str) -> tuple[Leader, asyncio.Task[None]]:
        leader = Leader(cluster, "c5c3-system", name, duration=3, renew=1)
        return leader, asyncio.ensure_future(leader.run(lambda: lead(name)))

    (one, first), (_, second) = replica("one"), replica("two")
    await until(lambda: terms)
    if terms == ["two"]:
        first, second = second, first
    await asyncio.sleep(2)
    assert len(terms) == 1
    first.cancel()
    await asyncio.wait([first])
    await until(lambda: len(terms) == 2)
    assert set(terms) == {"one", "two"}
    second.cancel()
    await asyncio.wait([second])
    await one.release()
    await cluster.close()
