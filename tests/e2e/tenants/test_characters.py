"""Keystone on MariaDB cannot store an emoji."""

import json

from tests.support.stack.services import account
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique, until


async def test_order_with_an_emoji_names_the_field_and_can_be_deleted(real_stack, tenants, register, tmp_path):
    tenant, shell = tenants(), Shell(real_stack, tmp_path)

    def entry(url="https://dns.example.com", **spec):
        spec |= {"serviceType": unique("type"), "endpoints": [{"interface": "public", "url": url}]}
        return tenant.order("KeystoneCatalogEntry", unique("entry"), **spec)

    orders = {
        "spec.projectName": tenant.order("KeystoneProject", unique("project"), projectName=unique("🚀")),
        "spec.userName": tenant.order("KeystoneUser", unique("user"), userName=unique("🚀")),
        "spec.endpoints[0].url": entry("https://dns.example.com/🚀"),
        "spec.account.userName": register(account=lambda name: account(name, userName=unique("🚀"))),
    }
    named = entry(serviceName="🚀")
    for order in (*orders.values(), named):
        await shell.run("kubectl create -f -", json.dumps(order.body))
    for field, order in orders.items():
        status = await until(order.status, lambda status: "but got 500" in str(status))
        assert f"Remove it from {field}" in str(status)
    await named.is_ready()


async def test_team_is_ready_again_once_the_emoji_has_left_its_projects_description(tenants):
    tenant = tenants()
    await tenant.ready()
    await tenant.project.edit(description="Shop 🚀")
    status = await until(tenant.project.status, lambda status: "but got 500" in str(status))
    assert "Remove it from spec.description" in str(status)
    assert await tenant.credential.logs_in()

    await tenant.project.edit(description="Shop")
    await tenant.ready()
