"""Runs docs/how-to/take-access-away.md, and asks Keystone for the result of each step."""

import pytest

from tests import ROOT
from tests.support.pages import blocks
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Plane, until
from tests.support.stack.tenants import Ordered

PLANE = Plane("cp-ext", "openstack-ext")
SAMPLES = "-f deploy/samples/tenant.yaml -f deploy/samples/keystoneroleassignment-group.yaml"


@pytest.fixture
async def shell(real_stack, tmp_path):
    """A shell on a stack that has the demonstration's orders of team-ext."""
    shell = Shell(real_stack, tmp_path)
    await shell.run(f"kubectl apply {SAMPLES}; kubectl wait {SAMPLES} --for=condition=Ready --timeout=150s")
    yield shell
    await shell.run("""kubectl -n team-ext patch ksproj shop --type=merge -p '{"spec":{"deletionPolicy":"Delete"}}'""")
    await shell.run(f"kubectl delete {SAMPLES}")


async def test_each_documented_way_of_taking_access_away_ends_that_access(real_stack, shell):
    user, credential = (
        Ordered(real_stack, kind, name, "team-ext", "management", PLANE, {})
        for kind, name in (("KeystoneUser", "shop-owner"), ("KeystoneApplicationCredential", "shop-app"))
    )
    page = ROOT / "docs/how-to/take-access-away.md"
    revoke, undo, *leaks, one_user = (block for block in blocks(page, "sh") if not block.excused)

    async def logins():
        return [bool(await order.logs_in()) for order in (user, credential)]

    output = " ".join((await shell.follow([revoke])).split())
    for text in (
        "KeystoneUser shop-owner: disable its user",
        "KeystoneRoleAssignment shop-developers: withdraw its roles",
        "revoked KeystoneApplicationCredential shop-app: application credentials",
        "Roles that were not granted by an order still work",
        "the group keeps or regains that role",
        "Existing tokens may work",
        "The tenant can delete its orders",
        "To restore access: c5c3-orders revoke team-ext --undo",
    ):
        assert text in output
    assert await real_stack.keystone.assignments(user=(await user.status())["userID"]) == []
    assert await logins() == [False, False]
    assert "Restored access for namespace team-ext." in await shell.follow([undo])
    assert await logins() == [True, True]

    for order, commands in zip((credential, user), leaks, strict=True):
        leaked = await order.delivered()
        await shell.follow([commands])
        await until(order.delivered, leaked.__ne__)
        await order.is_ready()
        assert await order.logs_in(leaked) is None
        assert await logins() == [True, True]

    await shell.follow([one_user])
    await user.wait_for_message("UserReady", "is disabled in Keystone")
    await user.edit(passwordGeneration=5)
    await until(user.status, lambda status: status["passwordGeneration"] == 5)
    assert await logins() == [False, False]
    audit = await shell.run("c5c3-orders audit --plane cp-ext || true")
    about_user = audit.partition("is disabled in both Keystone and its K-ORC object")[2]
    await shell.run(about_user.partition("If that is not intended: ")[2].splitlines()[0])
    await until(logins, all)
