"""Orders while the stack's plane, a definition or the registration of the target cluster is edited."""

import base64
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest
import yaml

from deploy.local import kube
from deploy.local.api import ApiError
from deploy.local.parts import crds, openbao, operator
from tests import ROOT
from tests.support.command_line import run
from tests.support.stack.databases import DATABASES, Estate, estate
from tests.support.stack.leaks import metrics
from tests.support.stack.services import SECRETS, Service, account
from tests.support.stack.stage import (
    CP,
    FINALIZER,
    Object,
    Order,
    Stage,
    unique,
    until,
)
from tests.support.stack.tenants import Tenants, allowing

pytestmark = pytest.mark.timeout(900)
Place = Callable[..., Order]
CRD = "customresourcedefinitions.apiextensions.k8s.io"


@pytest.mark.row("U17", "U24")
async def test_a_lost_password_is_replaced_and_a_frozen_user_is_torn_down(tenants: Tenants) -> None:
    tenant = tenants()
    user = tenant.user
    await tenant.ready(user)
    await user.patch_child("Secret", "password-v1", {"data": {"password": ""}})
    await user.ready_with(passwordGeneration=2)
    assert await user.logs_in()
    await tenant.stage.delete("management", SECRETS, user.plane.namespace, f"{user.prefix}password-v2")
    await user.ready_with(passwordGeneration=3)
    assert await user.logs_in()

    async with allowing(tenant.stage, assigned=False):
        await user.reads("UserReady", "NamespaceNotAssigned")
        await user.delete()
        await user.gone()
    assert (await tenant.stage.keystone.users(name=tenant.name), await user.stored("metadata")) == ([], None)


@pytest.mark.prove
async def test_expiry_of_a_frozen_credential_is_reported_by_watcher_doctor_and_explain(tenants: Tenants) -> None:
    tenant = tenants()
    order, stage = tenant.credential, tenant.stage
    await tenant.ready()
    series = rb'c5c3_expiring_credentials{kind="KeystoneApplicationCredential",[^}]*reason="NamespaceNotAssigned"'
    async with allowing(stage, assigned=False):
        await order.reads("CredentialReady", "NamespaceNotAssigned")
        assert not re.search(series, await metrics(stage, "watcher"))
        await order.backdate("credentialExpiresAt")
        await until(lambda: metrics(stage, "watcher"), lambda text: bool(re.search(series, text)))
        explained = (await run(stage.stack, "explain", order.workflow_id, "-o", "json")).json["credential"]
        assert (explained["expiring"], explained.get("nextRotation")) == (True, None)
        assert order.workflow_id in (await run(stage.stack, "doctor")).line("credentials have expired")
        await order.delete()
        await order.gone()


@pytest.mark.row("R04", "R08", "R09", "R13")
async def test_a_role_stays_bound_until_its_last_order_is_deleted(tenants: Tenants) -> None:
    tenant = tenants()
    await tenant.ready(tenant.user, tenant.project, tenant.role)
    second, third, missing = (
        tenant.order("KeystoneRoleAssignment", f"{tenant.name}-{number}", **tenant.pair, role=role)
        for number, role in enumerate(("member", "member", "missing"))
    )
    for order in (second, third):
        await order.place()
        await order.reads("AssignmentReady", "DuplicateRoleAssignment")
    await third.delete()
    await third.gone()
    assert await tenant.roles() == {"member"}
    await tenant.role.delete()
    await second.is_ready()
    assert await tenant.roles() == {"member"}

    async with allowing(tenant.stage, "missing"):
        await missing.place()
        await missing.wait_for_message("AssignmentReady", "created externally")
        conditions = ((await missing.child("Role", "role")) or {})["status"]["conditions"]
        aged = [{**each, "lastTransitionTime": "2020-01-01T00:00:00Z"} for each in conditions]
        await missing.patch_child("Role", "role", {"status": {"conditions": aged}}, "status")
        await missing.handle.signal("resync")
        await missing.wait_for_message("AssignmentReady", "may not exist")

        await second.reads("AssignmentReady", "RoleNotAllowed")
        assert await tenant.roles() == {"member"}
        await second.delete()
        await second.gone()
        assert await tenant.roles() == set()
    assert await tenant.stage.keystone.projects(name=tenant.name)


@pytest.mark.row("S28")
async def test_unserved_controlplane_crd_releases_no_finalizer(real_stack: Stage, place: Place) -> None:
    """The definition stops being served during a deletion. That must not count as a deleted plane."""
    order = await place("unserved").place()
    await order.is_ready()

    async def serve(served: bool) -> None:
        crd = await kube.get(real_stack.stack, "management", CRD, None, "controlplanes.c5c3.io")
        assert crd is not None
        versions = [{**version, "served": served} for version in crd["spec"]["versions"]]
        change = {"spec": {"versions": versions}}
        await kube.patch(real_stack.stack, "management", CRD, None, "controlplanes.c5c3.io", change)

        async def answers() -> bool:
            path = "/apis/c5c3.io/v1alpha1/namespaces/openstack/controlplanes/cp"
            try:
                await kube.call(real_stack.stack, "management", "GET", path)
            except ApiError:
                return False
            return True

        await until(answers, lambda seen: seen is served)

    try:
        await serve(False)
        await order.delete()
        live = await until(order.live, lambda live: "not serve" in str((live or {}).get("status")) or live is None)
        assert live is not None, "the finalizer was released although nobody knows whether the plane exists"
        assert FINALIZER in live["metadata"]["finalizers"]
        held = await order.managed()
        assert held is not None
        assert "deletionTimestamp" not in held["metadata"]
    finally:
        await serve(True)
    await order.gone(120)
    await order.left_nothing()


async def test_an_account_is_delivered_through_the_documented_cluster_store(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    stack, page = real_stack.stack, (ROOT / "docs" / "how-to" / "openbao.md").read_text()
    (store,) = map(yaml.safe_load, re.findall(r"```yaml\n([^`]*kind: ClusterSecretStore[^`]*)```", page))
    store["spec"]["provider"]["vault"]["server"] = openbao.url(stack)
    await kube.apply(stack, "management", [store])
    name, plane = store["metadata"]["name"], (stack, "management", "controlplanes.c5c3.io", CP.namespace, CP.name)
    before = (await kube.get(*plane) or {})["spec"].get("secretStoreRef")
    await kube.patch(*plane, {"spec": {"secretStoreRef": {"kind": store["kind"], "name": name}}})
    try:
        service = await register("shared", account=lambda name: account(name, "member")).place()
        await service.is_ready()
        assert (await service.external_secret() or {})["spec"]["secretStoreRef"]["name"] == name
        assert await service.logs_in()
        await service.delete()
        await service.gone()
    finally:
        await kube.patch(*plane, {"spec": {"secretStoreRef": before}})


@pytest.mark.row("M20")
async def test_database_is_created_on_the_target_cluster_that_hosts_keystone(real_stack: Stage) -> None:
    """MariaDB and Database are on that cluster, with the test as their operator. Credential and order stay put."""
    placed = {"targetClusterRef": {"name": operator.TARGET}}
    async with estate(real_stack, keystone=placed) as ground, keystone_there(ground):
        order = await ground.database(unique("afar"), cluster="target").place()
        name = f"{order.prefix}-database"

        async def live() -> Object | None:
            return await kube.get(real_stack.stack, "target", DATABASES, ground.namespace, name)

        await until(live, bool)
        await ready(real_stack, DATABASES, ground.namespace, name)
        await order.is_ready()
        assert await order.delivered()
        assert await order.live_database() is None
        await order.delete()
        await order.gone()
        assert await live() is None


@asynccontextmanager
async def keystone_there(ground: Estate) -> AsyncIterator[None]:
    """The estate's Keystone is placed on the target cluster, which serves the kinds of mariadb-operator meanwhile."""
    stage = ground.stage
    there: list[Object] = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ground.namespace}},
        {
            "apiVersion": "k8s.mariadb.com/v1alpha1",
            "kind": "MariaDB",
            "metadata": {"namespace": ground.namespace, "name": "mariadb"},
            "spec": {},
        },
    ]
    kinds = crds.load(*(crds.OURS[1] / f"{name}.yaml" for name in ("databases", "mariadbs")))
    try:
        await kube.apply(stage.stack, "target", [*kinds, *there])
        await ready(stage, "mariadbs.k8s.mariadb.com", ground.namespace, "mariadb")
        await register_anew(stage, base64.b64encode(b"with MariaDB").decode())
        yield
    finally:
        await stage.delete("target", "namespaces", None, ground.namespace)
        for kind in kinds:
            await stage.delete("target", kind["kind"].lower(), None, kind["metadata"]["name"])
        await register_anew(stage, None)


async def register_anew(stage: Stage, note: str | None) -> None:
    """Changes the registration to restart its watches. Otherwise a new kind is noticed only after a minute."""
    where = ("secrets", operator.CLUSTERS, operator.TARGET)
    await kube.patch(stage.stack, "management", *where, {"data": {"note": note}})


async def ready(stage: Stage, resource: str, namespace: str, name: str) -> None:
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    good = {"type": "Ready", "status": "True", "reason": "Ready", "message": "Running", "lastTransitionTime": now}
    await kube.patch(stage.stack, "target", resource, namespace, name, {"status": {"conditions": [good]}}, "status")
