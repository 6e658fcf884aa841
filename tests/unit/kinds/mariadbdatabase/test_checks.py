"""The routine check of a Ready database's user and schema, when OpenBao fails in the middle of it."""

from contextlib import suppress

import pytest
from temporalio.exceptions import ApplicationError

from tests.support.stories.databases import Databases
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready


async def check_during(story, fault):
    """Reconciles a Ready order. Once the check has written its temporary role, `fault` answers for OpenBao."""
    await story.place("one")
    await story.turns(8)
    engine, answer = story.engine, story.engine.answer

    def answer_until_the_role_is_written(method, path, body):
        if method == "POST" and path.endswith("-query"):
            engine.answer = lambda *_: fault()
        return answer(method, path, body)

    roles = set(engine.roles)
    engine.answer = answer_until_the_role_is_written
    with suppress(ApplicationError):
        await story.world.reconcile(story.ref("one"), raising=False)
    engine.answer = answer
    assert set(engine.roles) > roles
    return roles


def crashed():
    raise ConnectionResetError


def sealed():
    return 503, {"errors": ["Vault is sealed"]}


def being_sealed():
    """OpenBao cancels the requests that are running when it is sealed."""
    first = iter([(500, {"errors": ["1 error occurred:\n\t* context canceled\n\n"]})])
    return lambda: next(first, sealed())


def slow():
    raise TimeoutError


def mariadb_is_down():
    return 500, {"errors": ["dial tcp: connection refused"]}


@pytest.mark.parametrize("fault", [crashed, sealed, being_sealed()], ids=["crashed", "sealed", "being sealed"])
@in_memory(Databases)
async def test_check_is_repeated_after_an_outage_of_openbao_and_deletes_its_temporary_role(story, fault):
    roles = await check_during(story, fault)
    assert not ready(await story.world.live(story.ref("one")))
    await story.turns(3)
    assert ready(await story.world.live(story.ref("one")))
    assert set(story.engine.roles) == roles


@pytest.mark.parametrize("fault", [slow, mariadb_is_down])
@in_memory(Databases)
async def test_check_that_may_have_failed_because_of_mariadb_leaves_the_order_ready(story, fault):
    await check_during(story, fault)
    assert ready(await story.world.live(story.ref("one")))
