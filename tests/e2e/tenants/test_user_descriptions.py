"""A rotation keeps a user's description, although the real K-ORC erases one that its spec lacks."""

import asyncio

from tests.support.stack.services import with_account
from tests.support.stack.stage import until


async def test_password_rotation_keeps_the_description_of_a_user(real_stack, tenants, register):
    keystone = real_stack.keystone

    async def rotate_user(user):
        await user.edit(passwordGeneration=9)
        await until(user.status, lambda status: status["passwordGeneration"] == 9)

    async def rotate_service(service):
        await service.nudge()
        await until(service.passwords, lambda passwords: list(passwords) == [2])

    async def description_after(rotate, order, description):
        order = await order.place()
        await order.is_ready()
        (user,) = await keystone.users(name=order.name)
        await keystone.request("PATCH", f"/users/{user['id']}", {"user": {"description": description}})
        await rotate(order)
        await order.is_ready()
        await until(order.logs_in, bool)
        (user,) = await keystone.users(name=order.name)
        return user.get("description")

    descriptions = await asyncio.gather(
        description_after(rotate_user, tenants("described").user, "Ask Ann"),
        description_after(rotate_service, with_account(register, "described"), "Ask Bob"),
        description_after(rotate_user, tenants("wordy").user, "é" * 300),
    )
    assert descriptions == ["Ask Ann", "Ask Bob", "é" * 255]
