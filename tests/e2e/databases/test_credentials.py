"""A database's credential is replaced after a revocation and on request."""

import asyncio
import json

import pytest

from deploy.local import kube
from deploy.local.parts import mariadb, planes
from tests.support.command_line import run
from tests.support.stack.databases import (
    CHANGED,
    Estate,
    estate,
)
from tests.support.stack.stage import Stage, unique, until

pytestmark = pytest.mark.timeout(900)


async def test_revoked_or_dropped_database_user_is_replaced(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order = await ground.database(unique("revoked")).place()
        for dropped in (False, True):
            await order.settles()
            old = await order.delivered()
            if dropped:
                await asyncio.to_thread(mariadb.execute, real_stack.stack, ("DROP USER %s", (old["username"],)))
            else:
                path = f"sys/leases/revoke-prefix/database/mariadb/creds/{order.role}"
                await asyncio.to_thread(ground.bao.write_data, path, data={"sync": True})
            assert not await order.logs_in(old)
            await order.resync()
            await order.is_ready()
            assert await order.logs_in(await order.delivered())
        await until(lambda: ground.role(f"{order.role}-query"), lambda role: role is None)


async def test_refresh_delivers_a_new_credential(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order = ground.database(unique("refreshed"), cluster="target")
        place = order.workflow_id.partition(":")[2]
        missing = await run(real_stack.stack, "refresh", place)
        assert (missing.code, "there is no MariaDBDatabase" in missing.err) == (1, True)
        await (await order.place()).is_ready()
        old = await order.delivered()
        said = await run(real_stack.stack, "refresh", place, "-o", "json")
        assert (said.code, said.json["order"]) == (0, order.workflow_id)
        new = await order.delivered()
        assert new["username"] != old["username"]
        assert await order.logs_in(new)
        assert await order.logs_in(old)


@pytest.mark.row("M18")
async def test_forced_refresh_delivers_the_new_user_and_logs_it_once(real_stack: Stage, ground: Estate) -> None:
    order = await ground.database(unique("fresh")).place()
    refreshed = (await order.settles())["status"]["credentialsRefreshedAt"]
    first, users = await order.delivered(), await order.users()

    def said() -> list[dict[str, str]]:
        lines = [json.loads(line) for line in real_stack.log("worker").splitlines() if line.startswith("{")]
        text = "delivered a refreshed database credential"
        return [one for one in lines if one["message"] == text and one["order"] == order.workflow_id]

    before = said()
    assert len(before) <= len(users) - 1  # excludes the first delivery
    await order.refresh()
    second = await until(order.delivered, lambda data: data["username"] != first["username"])
    assert await order.logs_in(second)
    assert await order.logs_in(first)  # valid until it expires
    await until(order.status, lambda status: status["credentialsRefreshedAt"] > refreshed)
    await order.resync()
    await order.settles()
    lines, second = said()[len(before) :], await order.delivered()
    assert len({line["username"] for line in lines}) == len(lines) in (1, 2)
    assert lines[-1]["username"] == second["username"]
    assert all(line["refreshTime"] for line in lines)
    assert len(await order.users() - users) in (1, 2)  # External Secrets may fetch twice, see `settles`


@pytest.mark.row("M22")
async def test_edited_or_deleted_secret_is_restored_and_a_foreign_secret_is_left_alone(
    real_stack: Stage, ground: Estate
) -> None:
    order = await ground.database(unique("mended")).place()
    await order.settles()
    right = await order.delivered()
    name = f"{order.name}-credentials"
    edited = {"data": {**CHANGED["data"], "theirs": "a2VwdA=="}}
    await kube.patch(real_stack.stack, "management", "secrets", order.namespace, name, edited)
    await until(order.delivered, lambda data: data == {**right, "theirs": "kept"})
    await real_stack.delete("management", "secrets", order.namespace, name)
    await until(order.delivered, lambda data: data == right)

    other = ground.database(unique("refused"))
    theirs = planes.secret(other.namespace, f"{other.name}-credentials", password="theirs")
    await kube.apply(real_stack.stack, "management", [theirs])
    before = await other.secret()
    await other.place()
    said = await other.reads("DeliveryReady", "DeliveryRefused")
    assert f"{other.name}-credentials" in said["message"]
    await other.resync()
    assert await other.secret() == before
    await other.delete()
    await other.gone()
    assert await other.secret() == before
    await real_stack.delete("management", "secrets", other.namespace, f"{other.name}-credentials")
