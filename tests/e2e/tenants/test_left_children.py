"""A new order meets the children that an order of its name has left, because its finalizer was removed."""

import pytest

from activities.api.planes.openbao import tenant_store
from deploy.local import kube
from deploy.local.parts import openbao
from tests.support.stack.stage import Plane, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.upgrades.installing import CHECKOUT

pytestmark = pytest.mark.timeout(900)
LEFT = "by an earlier order with the same name"


@pytest.mark.parametrize("reserved", ["image", "volumev3"])
async def test_leftover_service_cannot_be_changed_to_a_reserved_type_by_a_new_order(real_stack, entries, reserved):
    entry = await entries("public").place()
    service, first_type = (await entry.is_ready())["status"]["serviceID"], entry.spec["serviceType"]
    await entry.strip()
    entry.spec["serviceType"] = reserved
    await entry.place()
    refusal = await entry.wait_for_message("CatalogReady", LEFT)
    assert (refusal["status"], refusal["reason"]) == ("False", "CatalogError")
    row = (await real_stack.keystone.request("GET", f"/services/{service}"))["service"]
    assert (row["type"], await entry.rows()) == (first_type, [])


async def test_leftover_user_cannot_be_renamed_to_a_reserved_name_by_a_new_order(real_stack, tenants):
    user = await tenants("left").user.place()
    id_ = (await user.is_ready())["status"]["userID"]
    await user.strip()
    user.spec["userName"] = " glance"
    await user.place()
    refusal = await user.wait_for_message("UserReady", LEFT)
    assert (refusal["status"], refusal["reason"]) == ("False", "ServiceAccountError")
    assert (await real_stack.keystone.request("GET", f"/users/{id_}"))["user"]["name"] == user.name


async def test_former_teams_password_stops_working_when_its_user_is_handed_over(real_stack):
    here, plane, team = real_stack.stack, Plane(unique("cp"), unique("plane")), unique("team")
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": team}}
    spec = {"services": {"keystone": {"mode": "Managed"}}, "infrastructure": {"database": {"host": "db"}}}
    tenant = Tenant(real_stack, unique("handed"), team, plane=plane)
    await real_stack.plane(plane, spec, team)
    await kube.apply(here, "management", [namespace, *tenant_store(plane.namespace, openbao.url(here))])
    try:
        await tenant.ready(tenant.user)
        former = (await tenant.user.delivered())["password"]
        await tenant.user.strip()
        await real_stack.delete("management", "namespaces", None, team)
        await until(lambda: kube.get(here, "management", "namespaces", None, team), lambda live: live is None)
        await kube.apply(here, "management", [namespace])

        await (await tenant.user.place()).wait_for_message("UserReady", "hand-over")
        await CHECKOUT.run(real_stack, "hand-over", team, f"--plane={plane.namespace}/{plane.name}")
        await tenant.user.is_ready()
        assert await real_stack.keystone.login(tenant.name, former) is None
        assert await real_stack.keystone.login(tenant.name, (await tenant.user.delivered())["password"])
    finally:
        await tenant.remove()
        await real_stack.delete("management", "namespaces", None, team)
        await real_stack.drop_plane(plane)
