"""Restores a snapshot of OpenBao, and follows the steps in docs/how-to/restore.md."""

import asyncio
import time
from functools import partial

import pytest

from deploy.local import kube
from deploy.local.parts import openbao
from tests import ROOT
from tests.support.pages import blocks
from tests.support.stack.kinds import delivered_to, works
from tests.support.stack.services import account
from tests.support.stack.shell import Shell, for_openbao
from tests.support.stack.sql_program import as_root
from tests.support.stack.stage import condition, unique, until

pytestmark = [pytest.mark.prove, pytest.mark.timeout(900)]

PAGE = ROOT / "docs" / "how-to" / "restore.md"


async def take_snapshot(ground):
    return (await asyncio.to_thread(ground.bao.sys.take_raft_snapshot)).content


async def restore(ground, snapshot):
    """Returns once the snapshot is in effect, which OpenBao does after its response."""
    marker = "database/mariadb/roles/newer-than-the-snapshot"
    await asyncio.to_thread(ground.bao.write_data, marker, data={"db_name": ground.tenant.name})
    began = time.time()
    await asyncio.to_thread(ground.bao.sys.restore_raft_snapshot, snapshot)
    await until(partial(asyncio.to_thread, ground.bao.read, marker), lambda role: role is None)
    await openbao.unseal(ground.stage.stack)
    ground.stage.provoke(began, time.time() + 3)  # the snapshot lacks the tokens of running activities


async def refreshed(shell, order):
    """Returns the order's credentials from before and after a `refresh`."""
    before = await order.delivered()
    await shell.run(f"c5c3-orders refresh {order.workflow_id}")
    return [(order, before), (order, await order.delivered())]


async def backup_of(ground, service):
    pushes = await kube.items(ground.stage.stack, "management", "pushsecrets.external-secrets.io")
    (push,) = (each for each in pushes if service.name in each["metadata"]["name"])
    key = push["spec"]["data"][0]["match"]["remoteRef"]["remoteKey"]
    return str(await asyncio.to_thread(ground.bao.read, f"kv-v2/data/{key}"))


async def accepted(logins):
    return [login["username"] for order, login in logins if await order.logs_in(login)]


async def test_users_without_a_lease_are_locked_by_rotation_deletion_and_revoke(real_stack, ground, tmp_path):
    shell = Shell(real_stack, tmp_path)
    rotated, deleted, _revoked, shared = orders = [ground.database(unique("lost")) for _ in range(4)]
    shared.namespace = "team-b"
    await asyncio.gather(*(order.place() for order in orders))
    await asyncio.gather(*(order.settles() for order in orders))
    snapshot = await take_snapshot(ground)
    logins = await asyncio.gather(*(refreshed(shell, order) for order in orders))
    await restore(ground, snapshot)

    await shell.run(f"c5c3-orders rotate --now {rotated.workflow_id}")
    assert await accepted(logins[0]) == []
    assert await accepted([(rotated, await rotated.delivered())])
    await deleted.delete()
    await deleted.gone()
    assert await accepted(logins[1]) == []
    assert len(await accepted(logins[2])) == 2
    await shell.run(f"c5c3-orders revoke team-a --plane {ground.namespace}/cp --yes")
    assert await accepted(logins[2]) == []
    assert len(await accepted(logins[3])) == 2

    user = (await shared.delivered())["username"]
    await as_root(real_stack, f"GRANT SELECT ON `{rotated.effective}`.* TO '{user}'@'%'")
    await shared.delete()
    await until(shared.live, lambda live: "no lease" in condition(live, "Ready").get("message", ""))
    assert await accepted(logins[3]) == [user]
    await as_root(real_stack, f"DROP USER '{user}'@'%'")


async def test_documented_steps_leave_only_the_delivered_credentials_working(real_stack, ground, register, tmp_path):
    shell = Shell(real_stack, tmp_path, **for_openbao(real_stack))
    rotated, renewed, deleted, newer = (ground.database(unique(stem)) for stem in ("rotated", "new", "gone", "late"))
    other = ground.database(unique("other"), namespace="team-b")
    service = register(account=lambda name: account(name, "member"))
    older = [rotated, renewed, deleted, other, service]
    await asyncio.gather(*(order.place() for order in older))
    await asyncio.gather(*(order.is_ready(120) for order in older))
    snapshot = await take_snapshot(ground)

    await (await newer.place()).is_ready()
    revoked = [(order, await order.delivered()) for order in (rotated, deleted, newer)]
    revoked += await refreshed(shell, renewed)
    leaked = await delivered_to(service)
    await asyncio.gather(*(shell.run(f"c5c3-orders rotate --now {order.workflow_id}") for order in (rotated, service)))
    revoked.append((rotated, await rotated.delivered()))
    await deleted.delete()
    await deleted.gone()
    await restore(ground, snapshot)
    assert await other.logs_in(await other.delivered())

    steps = [block.text for block in blocks(PAGE, "sh") if "test_openbao_snapshot.py" in (block.excused or "")]
    assert steps
    for step in steps:
        print(await shell.run(step, seconds=600))
    assert await accepted(revoked) == []
    for order in (rotated, renewed, newer, other):
        await order.is_ready()
        assert await order.logs_in(await order.delivered())
        assert await ground.leases(order.role)
    await service.is_ready()
    assert (await works(service, leaked), await works(service, await delivered_to(service))) == (False, True)
    backup = await backup_of(ground, service)
    is_current = (await delivered_to(service))["password"] in backup
    assert is_current
    findings = await shell.run("c5c3-orders audit || true")
    assert f"the role {deleted.role} in OpenBao has no order" in findings
