"""From each earlier release to this checkout and back, with Ready, waiting, half-made and deleting orders.

The release is taken from the git history: its worker, watcher, definitions, rights and OpenBao policies.
"""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

import psutil
import pytest
import pytest_asyncio
import yaml
from temporalio.service import RPCError, RPCStatusCode

from activities.clients.kube.cluster import Object
from deploy.local import kube, processes
from deploy.local.parts import keystone, openbao
from tests.chaos.clients import DELIVERING
from tests.prove.client import logging_in, refreshed, replica_down, rotated
from tests.support import releases
from tests.support.audit import OPERATOR, WRITES, Audit
from tests.support.releases import CHECKOUT
from tests.support.stack.admins import administrator, saved
from tests.support.stack.databases import Database, Estate, estate
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.kinds import orders_of_every_kind
from tests.support.stack.services import KORC, Service, account, catalog, decoded
from tests.support.stack.stage import CP, LEASES, PLANES, Order, Placed, Plane, Stage, condition, unique, until
from tests.support.stack.tenants import Ordered, Tenant, Tenants
from tests.support.stack.vhosts import opens
from tests.support.stack.watching import connected, recording
from workflows.api.kinds import CONTROL_PLANE, SECRET
from workflows.registry import REGISTRY

pytestmark = pytest.mark.timeout(1800)

RELEASES = ("f554969", "cd71183", "bfe1838")


class Orders(NamedTuple):
    """One order of each kind."""

    project: Order
    service: Service
    database: Database


async def served(orders: Iterable[Placed]) -> None:
    """Waits until the running worker has reconciled each order, and it is Ready."""
    for order in orders:
        await order.is_ready()
        assert (await until(partial(resynced, order), bool))["ready"]


async def resynced(order: Placed) -> Object | None:
    """None while the run restarts, as it does after a return if the earlier release cannot replay it."""
    try:
        return await order.handle.execute_update("resync_now")
    except RPCError as error:
        if error.status != RPCStatusCode.FAILED_PRECONDITION:
            raise
        return None


async def placed(databases: Estate, stem: str, cluster: str = "management", plane: Plane = CP) -> Orders:
    stage, name = databases.stage, unique(stem)
    return Orders(
        await stage.order(unique(stem), cluster=cluster).place(),
        # A type of its own, because the status names other services of the type.
        await Service(stage, name, "team-b", plane, catalog("public", type_=name), account(name, "reader")).place(),
        await databases.database(unique(stem), cluster=cluster, policy="Delete").place(),
    )


_KORCS_LOGIN = ("secrets", "openstack-ext", "cp-ext-admin-password-cloud")


async def install(stage: Stage, tree: Path, *, definitions: bool = True) -> None:
    """Installs a source tree in the order of the page on upgrades."""
    here = stage.stack
    await releases.apply_manifests(here, tree, definitions=definitions)
    bao, pair = openbao.connection(here), openbao.client_pair(here)
    command = [
        sys.executable, "-m", "deploy.openbao", "setup-policies", f"--url={bao.url}", "--token-file=-",
        f"--cert={pair.certificate}", f"--key={pair.key}", f"--ca={openbao.authority_pair(here).certificate}",
    ]  # fmt: skip
    await asyncio.to_thread(subprocess.run, command, cwd=tree, input=bao.token.encode(), check=True)
    # Earlier releases read a clouds.yaml only from K-ORC's Secret, if that lacks the plane's label (docs/upgrades.md).
    label = {"c5c3.io/controlplane-name": "cp-ext" if tree == CHECKOUT else None}
    if tree != CHECKOUT:
        await kube.wait(here, "management", PLANES, "openstack-ext", "cp-ext", kube.condition("Ready", "True"), 180)
        await kube.patch(here, "management", *_KORCS_LOGIN, {"metadata": {"labels": label}})
    for program in ("worker", "watcher"):
        with releases.programs_from(tree):
            await stage.start(program)
        note = processes.running(here, program)
        assert note is not None
        assert Path(psutil.Process(note.pid).cwd()) == tree
    if tree == CHECKOUT:
        await kube.patch(here, "management", *_KORCS_LOGIN, {"metadata": {"labels": label}})


@pytest_asyncio.fixture
async def release(real_stack: Stage, tmp_path: Path, commit: str) -> AsyncIterator[Path]:
    await releases.extract(commit, tmp_path)
    yield tmp_path
    await install(real_stack, CHECKOUT)


@pytest_asyncio.fixture
async def estates(real_stack: Stage) -> AsyncIterator[tuple[Estate, Estate]]:
    async with estate(real_stack) as steady, estate(real_stack) as troubled:
        yield steady, troubled


@asynccontextmanager
async def unfinished(databases: Estate, *, leaves_proofs: bool = False) -> AsyncIterator[tuple[Orders, Orders]]:
    """Yields orders that wait and orders whose deletion waits. After the block they must become Ready, or go.

    leaves_proofs  the release that ends the deletions does not know the imports that precede them (docs/upgrades.md)
    """
    deleting = await placed(databases, "deleting")
    await served(deleting)
    async with databases.stage.without("korc"), replica_down(databases):
        waiting = await placed(databases, "waiting")
        await asyncio.gather(*(order.delete() for order in deleting))
        for order in waiting:
            await until(order.live, lambda live: condition(live, "Ready").get("reason") == "NotAllReady")
        for order in deleting:
            await until(order.live, lambda live: "Deletion waits" in condition(live, "Ready")["message"])
        yield waiting, deleting
    for order in deleting:
        await order.gone()
        if leaves_proofs:
            await delete_proofs(order)
        await order.left_nothing()
    await served(waiting)


async def delete_proofs(order: Placed) -> None:
    domains = f"domains.{KORC}"

    async def proofs() -> list[str]:
        names = [
            each["metadata"]["name"] for each in await kube.items(order.stage.stack, "management", domains, "openstack")
        ]
        return [name for name in names if name.startswith(order.name) and name.endswith("-before-probe")]

    for name in await proofs():
        await order.stage.delete("management", domains, "openstack", name)
    await until(proofs, lambda left: not left)


async def secrets(orders: Orders) -> tuple[dict[str, str], dict[str, str]]:
    return await orders.service.credentials(), await orders.database.delivered()


def lasting(live: Object) -> list[object]:
    """An order without the parts that name the delivered keys, because the upgrade adds `cacert`."""
    status = {key: value for key, value in live["status"].items() if key not in ("secretKeys", "conditions")}
    conditions = [(each["type"], each["reason"], each["lastTransitionTime"]) for each in live["status"]["conditions"]]
    return [live["metadata"]["uid"], live["spec"], status, conditions]


def rewritten(orders: Orders) -> list[str]:
    """The objects that an upgrade from the first release writes: for their owner references, and for `cacert`."""
    _, service, database = orders
    return [
        f"secrets/{service.prefix}source",
        f"pushsecrets/{service.prefix}backup",
        f"externalsecrets/{service.name}-credentials",
        f"secrets/{database.name}-credentials",
    ]


@pytest.mark.parametrize("commit", RELEASES)
async def test_orders_keep_working_through_an_upgrade_and_a_downgrade(
    real_stack: Stage, estates: tuple[Estate, Estate], release: Path, commit: str
) -> None:
    stage, (steady, troubled) = real_stack, estates
    await install(stage, release)
    near, far = await placed(steady, "ready"), await placed(steady, "ready", "target", Plane("cp-ext", "openstack-ext"))
    ready = (*near, *far)
    await served(ready)

    async with logging_in("upgrade", near.service, near.database) as logins:
        async with unfinished(troubled) as (waiting, deleting):
            before = [await secrets(near), await secrets(far)]
            stored = [await order.live() for order in ready]
            leases = await kube.items(stage.stack, "management", LEASES)
            logs = [(log := Audit(stage.stack, cluster), log.mark()) for cluster in ("management", "target")]
            await install(stage, CHECKOUT)
        await served(ready)
    assert [each.failures for each in logins] == [[], []]
    for order in (*ready, *waiting, *deleting):
        assert [run for run in await order.runs() if run.status and run.status.name == "FAILED"] == []

    names = [order.name for order in ready]
    names += [lease["metadata"]["name"] for lease in leases if any(name in str(lease) for name in names)]
    writes = [each for log, mark in logs for each in log.since(mark, OPERATOR) if each.verb in WRITES]
    written = [f"{each.resource}/{each.name}" for each in writes if any(name in each.name + each.uri for name in names)]
    written = [name for name in written if not name.endswith("-resync-probe")]  # `served` asks for these
    expected = [f"secrets/{orders.service.prefix}password-v1" for orders in (near, far)]  # for the order's uid
    expected += [f"keystoneservices/status/{orders.service.name}" for orders in (near, far)]  # for the region's hint
    if commit == RELEASES[0]:
        expected += rewritten(near) + rewritten(far)
    assert sorted(written) == sorted(expected)
    for order, former in zip(ready, stored, strict=True):
        if isinstance(order, Service):  # its message gains the region's hint
            assert lasting(await order.live()) == lasting(former)
        else:
            assert await order.live() == former
    authority = {"cacert": keystone.authority_pair(stage.stack).certificate.read_text()}
    assert [await secrets(near), await secrets(far)] == [
        (service | authority, database) for service, database in before
    ]

    async with logging_in("return", near.service, near.database) as logins:
        async with unfinished(troubled, leaves_proofs=commit != "bfe1838") as (later, _):
            await install(stage, release, definitions=False)
        await served((*ready, *waiting))
    assert [each.failures for each in logins] == [[], []]
    for orders in (near, far, waiting, later):
        await asyncio.gather(rotated(orders.service), refreshed(orders.database))
        assert await orders.service.logs_in()
        assert await orders.database.logs_in(await orders.database.delivered())
        await asyncio.gather(*(order.delete() for order in orders))
    for order in (*ready, *waiting, *later):
        await order.gone()
        await order.left_nothing()


@asynccontextmanager
async def unreported(stage: Stage, *children: str) -> AsyncIterator[None]:
    """Within the block a policy denies every status of these K-ORC objects."""
    group, name = "admissionregistration.k8s.io", unique("unreported")
    rule = {
        "apiGroups": [KORC],
        "apiVersions": ["*"],
        "operations": ["UPDATE"],
        "resources": ["users/status", "services/status"],
    }
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [{**rule, "resourceNames": list(children)}]},
            "validations": [{"expression": "false"}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": name, "validationActions": ["Deny"]},
    }
    objects = [
        {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        for kind, spec in specs.items()
    ]
    await kube.apply(stage.stack, "management", objects)
    await asyncio.sleep(2)  # the API server reads policies once a second
    try:
        yield
    finally:
        for plural in ("validatingadmissionpolicybindings", "validatingadmissionpolicies"):
            await stage.delete("management", f"{plural}.{group}", None, name)


@pytest.mark.parametrize("commit", RELEASES[1:2])
async def test_upgrade_keeps_a_tenants_ids_and_credentials_and_completes_half_made_orders(
    real_stack: Stage, release: Path, tenants: Tenants, register: Callable[..., Service], commit: str
) -> None:
    await install(real_stack, release)
    tenant, late = tenants("ready"), tenants("late")
    await tenant.ready()
    await tenant.ready(tenant.order("KeystoneRoleAssignment", f"{tenant.name}-later", **tenant.pair, role="reader"))
    await served(tenant.orders)
    stored = [await order.live() for order in tenant.orders]
    delivered = [await tenant.user.delivered(), await tenant.credential.delivered()]

    # K-ORC answers the probes, and then gets no further with the user and the service.
    service = register("late", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    async with unreported(real_stack, f"{late.user.prefix}user", f"{service.prefix}user", f"{service.prefix}service"):
        await asyncio.gather(service.place(), *(order.place() for order in late.orders))
        children = [
            await until(read, bool)
            for read in (
                partial(late.user.child, "User", "user"),
                partial(service.child, "User", "user"),
                partial(service.child, "Service", "service"),
            )
        ]
        assert not any("name" in child["spec"]["resource"] for child in children)
        await install(real_stack, CHECKOUT)
    await served((*tenant.orders, *late.orders, service))

    assert [lasting(await order.live()) for order in tenant.orders] == list(map(lasting, stored))
    authority = {"cacert": keystone.authority_pair(real_stack.stack).certificate.read_text()}
    assert [await tenant.user.delivered(), await tenant.credential.delivered()] == [
        each | authority for each in delivered
    ]
    assert all([await late.user.logs_in(), await late.credential.logs_in(), await service.logs_in()])
    # What K-ORC had made under a child's name could be a tenant's, so it stays (docs/upgrades.md).
    for collection, read in (("users", real_stack.keystone.users), ("services", real_stack.keystone.services)):
        rows = await read()
        assert [row["name"] for row in rows if row["name"].startswith("c5c3-new-")] == []
        for row in (each for each in rows if each["name"].startswith((late.user.prefix, service.prefix))):
            assert await real_stack.keystone.assignments(user=row["id"]) == []
            await real_stack.keystone.delete(collection, row["id"])
    await tenant.credential.handle.execute_update("rotate")
    await tenant.credential.ready_with(credentialGeneration=2)
    assert await tenant.credential.logs_in()


@asynccontextmanager
async def served_plane(stage: Stage, tree: Path) -> AsyncIterator[Ordered]:
    """A plane from `plane init` of that source tree, with the restricted credential that its manual recommends."""
    plane = Plane(unique("upgraded"), "my-cloud")
    async with administrator(stage) as admin:
        clouds = saved(tree, mine=await admin.cloud_with_credential())
        command = [
            sys.executable, "-m", "worker.cli", "plane", "init", plane.name, "-n", plane.namespace,
            "--assign=team-a=member", "--allow-services=team-a",
        ]  # fmt: skip
        inherited = {key: value for key, value in os.environ.items() if not key.startswith("OS_")}
        environment = {**inherited, "OS_CLIENT_CONFIG_FILE": clouds}
        printed = await asyncio.to_thread(subprocess.check_output, command, cwd=tree, env=environment)
        manifests = list(yaml.safe_load_all(printed))
        (spec,) = (each["spec"] for each in manifests if each["kind"] == "ControlPlane")
        spec["namespaceAssignments"][0]["allowCatalogEntries"] = True
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": plane.namespace}}
        await kube.apply(stage.stack, "management", [namespace, *manifests])
        try:
            yield Ordered(stage, "ControlPlane", plane.name, plane.namespace, "management", plane, spec)
        finally:
            await stage.drop_plane(plane)


@asynccontextmanager
async def keystone_orders(stage: Stage, plane: Plane) -> AsyncIterator[list[Placed]]:
    """Ready orders of each kind that needs Keystone. A service has each type of credential, and one has rotated."""
    by_password, by_credential = unique("password"), unique("credential")
    where = ("team-a", "management", plane)
    rotation = {"target": "serviceAccountPassword", "keystoneService": by_password, "reMint": True}
    credential_account = account(by_credential, "member", credentialType="ApplicationCredential")
    orders: list[Placed] = [
        *Tenant(stage, unique("tenant"), plane=plane).orders,
        Service(
            stage, by_password, "team-a", plane, catalog("public", type_=by_password), account(by_password, "member")
        ),
        Service(stage, by_credential, "team-a", plane, None, credential_account),
        Ordered(stage, "CredentialRotation", unique("rotation"), *where, rotation),
        Entry(
            stage,
            "KeystoneCatalogEntry",
            unique("entry"),
            *where,
            {"serviceType": unique("type"), "endpoints": endpoints("public")},
        ),
    ]
    try:
        await asyncio.gather(*(order.place() for order in orders))
        for order in orders:
            await order.is_ready()
        yield orders
    finally:
        await asyncio.gather(*(order.delete() for order in orders))
        for order in orders:
            await order.gone(120)


async def delivered_to(order: Placed) -> dict[str, str]:
    """Empty for a kind that delivers no Secret. A project may have the name of a user, who has one."""
    if order.body["kind"] not in DELIVERING:
        return {}
    where = (order.cluster, "secrets", order.namespace, f"{order.name}-credentials")
    return decoded(await kube.get(order.stage.stack, *where))


async def works(order: Placed, values: dict[str, str]) -> bool:
    if isinstance(order, Database):
        return await order.logs_in(values)
    if "transport_url" in values:
        return await opens(values["transport_url"])
    return await order.stage.keystone.login_with(values["clouds.yaml"]) is not None


async def keystone_rows(stage: Stage) -> list[list[Object]]:
    api = stage.keystone
    return [await read() for read in (api.users, api.projects, api.assignments, api.services, api.endpoints)]


def disturbances(events: list[Object], orders: list[Placed]) -> list[str]:
    """The events in which one of the orders is not Ready, or its delivered Secret is written."""
    names = {order.name for order in orders}
    found = []
    for event in events:
        live = event["object"]
        name = live["metadata"]["name"]
        if live["kind"] == SECRET.kind:
            if name.endswith("-credentials") and name.removesuffix("-credentials") in names:
                found.append(f"Secret {name} was {event['type']}")
        elif name in names and condition(live, "Ready").get("status") != "True":
            found.append(f"{live['kind']} {name} read {live['status']['conditions']}")
    return found


@pytest.mark.parametrize("commit", RELEASES[2:])
async def test_upgrade_keeps_orders_of_every_kind_and_a_plane_ready_with_their_ids_and_credentials(
    real_stack: Stage, release: Path, commit: str
) -> None:
    stage = real_stack
    await install(stage, release)
    async with (
        connected(stage.stack, "management") as management,
        connected(stage.stack, "target") as target,
        served_plane(stage, release) as plane,
        keystone_orders(stage, plane.plane) as of_served_plane,
        orders_of_every_kind(stage) as of_other_planes,
    ):
        orders = [*of_served_plane, *of_other_planes]
        await served([plane, *orders])
        stored = [await order.live() for order in orders]
        delivered = [await delivered_to(order) for order in orders]
        rows = await keystone_rows(stage)

        async with (
            recording(management, [SECRET, CONTROL_PLANE, *(kind.resource for kind in REGISTRY)]) as at_home,
            recording(target, [SECRET, *(kind.resource for kind in REGISTRY if kind.on_targets)]) as afar,
        ):
            await install(stage, CHECKOUT)
            await served([plane, *orders])
            # The plane's probe answers later, and may wake its orders once more.
            await plane.quiet()
            await served([plane, *orders])

        assert disturbances([*at_home, *afar], [plane, *orders]) == []
        assert [lasting(await order.live()) for order in orders] == list(map(lasting, stored))
        assert [await delivered_to(order) for order in orders] == delivered
        assert await keystone_rows(stage) == rows
        for order, values in zip(orders, delivered, strict=True):
            assert not values or await works(order, values), order.workflow_id
        for order in (plane, *orders):
            assert [run for run in await order.runs() if run.status and run.status.name == "FAILED"] == []

        # What the release has made can still be rotated, and the end of the block deletes it.
        for order, values in zip(orders, delivered, strict=True):
            if "clouds.yaml" in values:
                await order.handle.execute_update("rotate")
                replaced = await until(partial(delivered_to, order), lambda now, former=values: now != former)
                assert await works(order, replaced), order.workflow_id
                await order.is_ready()
