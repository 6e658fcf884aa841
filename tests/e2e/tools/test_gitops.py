"""Argo CD's health check of docs/how-to/install-from-git.md, against the statuses that the product writes."""

import asyncio
import copy

import pytest
import pytest_asyncio

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.parts import external_plane
from tests.support.deploy import argo
from tests.support.stack.kinds import unplaced_orders
from tests.support.stack.stage import PLANES, Object, Placed, Stage, condition, unique, until
from tests.support.stack.tenants import Tenant

pytestmark = pytest.mark.timeout(900)

UNREPORTED = ("Progressing", "The operator has not reported on this spec yet.")
ROTATING = {
    "KeystoneApplicationCredential": "CredentialReady",
    "KeystoneUser": "UserReady",
    "RabbitMQVhost": "VhostReady",
}
"""The condition that reports on each kind's rotation."""


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def health(tmp_path_factory: pytest.TempPathFactory) -> argo.HealthCheck:
    return await argo.built(tmp_path_factory.mktemp("argo"))


async def as_created(stage: Stage, resource: str, body: Object) -> Object:
    """The object as the API server stores it, before any controller has seen it."""
    meta = {"namespace": body["metadata"]["namespace"], "name": unique("new")}
    path = Api(kube.kubeconfig(stage.stack, "management")).path(resource, meta["namespace"])
    return await kube.call(stage.stack, "management", "POST", f"{path}?dryRun=All", {**body, "metadata": meta})


def edited(live: Object) -> Object:
    """The object between an edit of its spec and the next report."""
    after = copy.deepcopy(live)
    after["metadata"]["generation"] += 1
    return after


async def annotate_paused(order: Placed, value: str | None) -> None:
    change = {"metadata": {"annotations": {"c5c3.io/paused": value}}}
    await kube.patch(order.stage.stack, order.cluster, order.resource, order.namespace, order.name, change)


async def test_every_kind_is_healthy_only_when_its_current_spec_is_ready(real_stack: Stage, health) -> None:
    plane = (PLANES, external_plane.NAMESPACE, external_plane.NAME)
    ready = [(PLANES, await kube.wait(real_stack.stack, "management", *plane, kube.condition("Ready"), 180))]
    async with unplaced_orders(real_stack) as everywhere:
        orders = [order for order in everywhere if order.cluster == "management"]
        try:
            await asyncio.gather(*(order.place() for order in orders))
            ready += [(order.resource, await order.is_ready(120)) for order in orders]
        finally:
            await asyncio.gather(*(order.delete() for order in orders))
            for order in orders:
                await order.gone(120)

    assert {"ControlPlane", "CredentialRotation"} < {live["kind"] for _, live in ready}
    for resource, live in ready:
        without_status = {key: value for key, value in live.items() if key != "status"}
        assert health(live) == ("Healthy", condition(live, "Ready")["message"]), resource
        assert health(edited(live)) == UNREPORTED, resource
        assert health(without_status) == UNREPORTED, resource
        for field in live["spec"].keys() & {"credentialGeneration", "passwordGeneration"}:
            rotating = {**live, "spec": {**live["spec"], field: 7}}
            assert health(rotating) == ("Healthy", condition(live, ROTATING[live["kind"]])["message"]), resource
        assert health(await as_created(real_stack, resource, without_status)) == UNREPORTED, resource


async def test_health_reflects_a_waiting_refused_or_paused_order(real_stack: Stage, health) -> None:
    async def reported(order: Placed, reason: str) -> Object | None:
        return await until(order.live, lambda live: f"'reason': '{reason}'" in str((live or {}).get("status")))

    tenant = Tenant(real_stack, unique("argo"))
    admin = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-admin", **tenant.pair, role="admin")
    try:
        await tenant.role.place()
        status, message = health(await reported(tenant.role, "UserNotFound"))
        assert status == "Progressing"
        assert tenant.user.name in message

        await tenant.ready(tenant.user, tenant.project, tenant.role)
        await admin.place()
        refused = await reported(admin, "RoleNotAllowed")
        assert health(refused) == ("Degraded", condition(refused, "AssignmentReady")["message"])
        assert health(edited(refused)) == UNREPORTED

        await annotate_paused(tenant.role, "true")
        status, message = health(await reported(tenant.role, "Paused"))
        assert status == "Suspended"
        assert "c5c3.io/paused" in message
    finally:
        await annotate_paused(tenant.role, None)
        await tenant.remove()


async def test_order_is_healthy_while_its_rotation_waits_for_the_grace_period(real_stack: Stage, health) -> None:
    tenant = Tenant(real_stack, unique("argo"))
    order = tenant.credential

    async def request(generation: int) -> None:
        change = {"spec": {"credentialGeneration": generation}}
        await kube.patch(real_stack.stack, order.cluster, order.resource, order.namespace, order.name, change)

    try:
        await tenant.ready()
        await request(2)
        await until(order.status, lambda status: status["credentialGeneration"] == 2)
        await request(3)
        live = await until(order.live, lambda live: "The next rotation waits" in str(live["status"]))
        status, message = health(live)
        assert (status, live["status"]["credentialGeneration"]) == ("Healthy", 2)
        assert f"{live['status']['previousCredentialDeleteAt']}. The next rotation waits until then." in message
    finally:
        await tenant.remove()
