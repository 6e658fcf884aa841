"""`rotate --now` reports that all older credentials are revoked only if that is true."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL
from tests.support.registry import REGISTRY
from tests.support.stories.first_order import lose
from tests.support.stories.leaks import rotate_now
from tests.support.stories.rotation import holder
from tests.support.stories.tenants import story_test
from worker.cli.act import rotate
from worker.cli.output.errors import CommandError


async def started(story, ref):
    """Starts the command, and returns its task once it has annotated the order."""
    clusters = mock.AsyncMock(return_value=story.world.clusters)
    clients = SimpleNamespace(clusters=clusters, registry=REGISTRY, kinds=REGISTRY.resources)
    command = asyncio.create_task(rotate.run(clients, ref=ref, timeout=120, now=True, output="text"))
    await asyncio.sleep(1)
    return command


@pytest.mark.parametrize("kind", ["credential", "service"])
@story_test
async def test_credential_that_outlives_its_korc_object_is_named(story, kind):
    ref, _ = await holder(story, kind)
    await lose(story, KORC_APPLICATION_CREDENTIAL)
    await story.turns(14, 1)
    with mock.patch("builtins.print") as printed:
        command = await started(story, ref)
        await rotate_now(story, ref, withdraws=False)
        await story.turns(20, 1)
        assert await command == 0
    output = str(printed.call_args_list)
    assert "some access may remain" in output
    assert "credential-v1" in output


@story_test
async def test_generations_of_another_credential_type_confirm_nothing(story):
    ref, _ = await holder(story, "service")
    await rotate_now(story, ref)
    await story.turns(14, 1)
    await story.edit(ref, account={"credentialType": "Password"})
    await story.turns(14, 1)
    password = await story.auth(ref)

    command = await started(story, ref)
    await story.edit(ref, account={"credentialType": "ApplicationCredential"})
    await story.turns(14, 1)
    with pytest.raises(CommandError, match="may still work: the order's account or credential type has changed"):
        await command
    assert story._token(password)
