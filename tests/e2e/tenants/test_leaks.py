"""A tenant with only the role `edit` and no Temporal ends leaked credentials, and the real systems refuse them."""

import asyncio
from collections.abc import Callable

import pytest

from tests.support.command_line import Output, run
from tests.support.stack.databases import Estate
from tests.support.stack.people import editor
from tests.support.stack.services import Service, account
from tests.support.stack.stage import Placed, Stage, unique
from tests.support.stack.tenants import Tenants
from tests.support.stack.vhosts import Bus, connect, needs_broker, opens

pytestmark = pytest.mark.timeout(600)


async def command(login: dict[str, str], order: Placed, verb: str, *more: str) -> Output:
    """Runs a command that must succeed. A tenant's kubeconfig is that of the order's cluster."""
    said = await run(order.stage.stack, verb, order.workflow_id.partition("@")[0], *more, **login)  # type: ignore[arg-type]
    assert said.code == 0, said
    assert "no access" not in said.err
    return said


async def test_rotate_now_on_a_target_cluster_makes_keystone_refuse_the_old_logins(
    real_stack: Stage, tenants: Tenants
) -> None:
    tenant = tenants("leak", cluster="target")
    user, credential = tenant.user, tenant.credential
    await tenant.ready()
    async with editor(real_stack, tenant.namespace, cluster="target") as login:
        first = await credential.delivered()
        said = await command(login, credential, "rotate", "-o", "json")
        assert said.json["rotated"] == {"generation": 2, "delivered": True, "waitsOn": ""}
        second = await credential.delivered()
        assert await credential.logs_in(first)

        await command(login, credential, "rotate", "--now", "--timeout", "100s")
        assert not await credential.logs_in(first), "it was in the grace period of the earlier rotation"
        assert not await credential.logs_in(second)
        assert await credential.logs_in()

        password = await user.delivered()
        await command(login, user, "rotate", "--now")
        assert not await user.logs_in(password)
        assert await user.logs_in()

        listed, resynced, explained, printed = await asyncio.gather(
            run(real_stack.stack, "get", "-n", tenant.namespace, **login),  # type: ignore[arg-type]
            command(login, user, "resync"),
            command(login, user, "explain"),
            command(login, user, "credentials"),
        )
        assert (listed.code, listed.err, user.name in listed.out) == (0, "", True)
        assert "is Ready" in resynced.out
        assert "generation 2" in explained.out, "the annotation that stays on the order has no second effect"
        assert printed.out == (await user.delivered())["clouds.yaml"]
    assert (await credential.live() or {})["metadata"]["generation"] == 1, "no command edits the spec"


async def test_rotate_now_ends_a_services_old_password_and_its_retired_credential(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    service = register("leak", account=lambda name: account(name, "member", credentialType="ApplicationCredential"))
    await (await service.place()).is_ready(120)
    async with editor(real_stack, service.namespace, services=True) as login:
        credential = (await service.credentials())["clouds.yaml"]
        await service.edit(account={"credentialType": "Password"})
        await service.is_ready()
        password = (await service.credentials())["clouds.yaml"]
        assert await real_stack.keystone.login_with(credential)
        await command(login, service, "rotate", "--now", "--timeout", "100s")
    assert not await real_stack.keystone.login_with(credential)
    assert not await real_stack.keystone.login_with(password)
    assert await service.logs_in()


@needs_broker
async def test_the_broker_refuses_the_old_users_even_if_they_are_connected(real_stack: Stage, bus: Bus) -> None:
    order = await bus.ready()
    async with editor(real_stack, order.namespace) as login:
        first = await order.url()
        await command(login, order, "rotate")
        second = await order.url()
        async with connect(first), connect(second):
            await command(login, order, "rotate", "--now", "--timeout", "100s")
            assert await order.users() == [3]
    assert [await opens(url) for url in (first, second, await order.url())] == [False, False, True]


async def test_rotate_now_makes_mariadb_refuse_all_earlier_users(real_stack: Stage, ground: Estate) -> None:
    order = await ground.database(unique("leak")).place()
    await order.settles()
    async with editor(real_stack, order.namespace) as login:
        first = await order.delivered()
        await command(login, order, "refresh")
        second = await order.delivered()
        assert second["username"] != first["username"]
        assert await order.logs_in(first)
        await command(login, order, "rotate", "--now")
    third = await order.delivered()
    assert [await order.logs_in(each) for each in (first, second, third)] == [False, False, True]
    await order.resync()
    assert await order.logs_in(third), "the annotation that stays on the order has no second effect"
