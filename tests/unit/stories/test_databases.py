"""Stories of databases that once failed. Each runs in memory, on a virtual clock."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from tests.support import clock
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.mariadb import Schema
from tests.support.fakes.rules import V2_6
from tests.support.stories.databases import SCHEMA, Databases

KNOWN: dict[str, Sequence[str]] = {
    "a schema that was made while mariadb-operator held the Database": (
        "the order 'one' is placed; a minute passes",
        "a replica is down",
        "the order 'one' is deleted; a minute passes",
        "somebody creates the schema; a minute passes",
    ),
}


@pytest.mark.parametrize("name", KNOWN)
def test_a_known_story(name: str) -> None:
    clock.run(Databases(V2_6).play(KNOWN[name]))


async def served(name: str) -> Databases:
    story = Databases(V2_6)
    await story.begins()
    await story.is_placed(name)
    await story.turns(6)
    return story


def test_a_dump_that_is_restored_during_the_deletion_stays() -> None:
    """A dump has the schema's comment, so the order's key no longer proves anything."""

    async def play() -> None:
        story = await served("one")
        dump = Schema(SOMEBODY, story.mariadb.comments[SCHEMA], tables=1)
        await story.replica_stops()
        await story.delete("one")
        await story.turns(2)
        assert story.mariadb.schemas == {}
        story.mariadb.schemas[SCHEMA] = dump
        await story.turns(2)
        await story.replica_is_back()
        await story.rests()
        assert await story.find("one") is None
        assert story.mariadb.schemas == {SCHEMA: dump}

    clock.run(play())
