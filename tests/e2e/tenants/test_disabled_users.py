"""A rotation leaves a disabled user disabled. The real K-ORC writes an import's id before its `enabled`."""

import asyncio

from tests.support.stack.services import with_account
from tests.support.stack.stage import Plane, condition, until

SERVED = Plane("cp-ext", "openstack-ext")


async def disable(stage, name, **more):
    (user,) = await stage.keystone.users(name=name)
    await stage.keystone.request("PATCH", f"/users/{user['id']}", {"user": {"enabled": False, **more}})


async def is_enabled(stage, name):
    (user,) = await stage.keystone.users(name=name)
    return user["enabled"]


async def test_a_password_rotation_leaves_disabled_users_disabled(real_stack, tenants, register):
    async def ordered(**where):
        user = await tenants("banned", **where).user.place()
        await user.is_ready()
        await disable(real_stack, user.name)
        await user.edit(passwordGeneration=9)
        await until(user.status, lambda status: status["passwordGeneration"] == 9)
        await user.judged()
        return await is_enabled(real_stack, user.name), bool(await user.logs_in())

    async def of_a_service():
        service = await with_account(register, "banned").place()
        await service.is_ready()
        await disable(real_stack, service.name)
        await service.nudge()
        await until(service.passwords, lambda passwords: list(passwords) == [2])  # K-ORC has set the new one
        return await is_enabled(real_stack, service.name), bool(await service.logs_in())

    places = [{"namespace": "team-ext", "plane": SERVED}] * 4 + [{}, {"cluster": "target"}]
    outcomes = await asyncio.gather(*(ordered(**where) for where in places), of_a_service())
    assert outcomes == [(False, False)] * 7


async def test_disabled_user_whose_state_korc_cannot_report_is_not_reenabled(real_stack, tenants):
    """The description is too long for K-ORC's status, so the import never gets more than its id."""
    user = await tenants("banned").user.place()
    await user.is_ready()
    await disable(real_stack, user.name, description="x" * 1200)
    await user.edit(passwordGeneration=9)

    async def ended():
        names_cause = "description" in condition(await user.live(), "UserReady")["message"]
        return names_cause or await is_enabled(real_stack, user.name)

    await until(ended, bool)
    assert not await is_enabled(real_stack, user.name)
    assert await user.logs_in() is None
