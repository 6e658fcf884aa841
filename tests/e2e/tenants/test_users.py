"""Users that Keystone has already, or that the plane reserves."""

import pytest

from tests.support.stack.tenants import Tenants


@pytest.mark.row("U04", "U05")
async def test_reserved_and_existing_users_are_refused(tenants: Tenants) -> None:
    tenant = tenants()
    keystone = tenant.stage.keystone
    names = (
        "ÁDMIN",
        "Glance",
        "placément",
        "BARBICAN",
        "neutron ",
        "cinder",
        "nóva",
        "Neutron-Nova",
        "hypervisor-operator",
    )
    orders = [
        await tenant.order("KeystoneUser", f"{tenant.name}-{n}", userName=name).place() for n, name in enumerate(names)
    ]
    for order in orders:
        assert "built-in service account" in (await order.reads("UserReady", "ServiceAccountCollision"))["message"]
        assert await order.children() == {}

    stranger = await keystone.create("users", name=tenant.name.upper(), domain_id="default", password="theirs")
    await tenant.user.place()
    assert "never takes over" in (await tenant.user.reads("UserReady", "ServiceAccountCollision"))["message"]
    await tenant.user.delete()
    await tenant.user.gone()
    assert await keystone.login(stranger["name"], "theirs")
    await keystone.delete("users", stranger["id"])
