"""A rotation that is requested while the new password could not be delivered."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.stack.services import Service, account
from tests.support.stack.stage import Stage, until
from workflows.keystoneservice.workflow import Rotated

pytestmark = pytest.mark.timeout(600)


@pytest.mark.row("A12")
@pytest.mark.parametrize("part", ["openbao", "external-secrets"])
async def test_a_rotation_waits_for_the_end_of_an_outage(
    real_stack: Stage, register: Callable[..., Service], part: str
) -> None:
    service = register("preflight", account=lambda name: account(f"{name}-project", "member"))
    await service.place()
    await service.is_ready()
    assert await service.handle.execute_update("rotate", result_type=Rotated) == Rotated(generation=2, delivered=True)
    before = await service.credentials()
    async with real_stack.without(part):
        answer = await service.handle.execute_update("rotate", result_type=Rotated)
        assert await service.logs_in() is not None
        assert (answer.generation, answer.delivered) == (2, False)
        assert "The rotation waits until ExternalSecret" in answer.waits_on
    await until(service.credentials, lambda data: data["password"] != before["password"])
    assert (await service.is_ready())["status"]["account"]["passwordGeneration"] == 3
    assert await service.logs_in() is not None
