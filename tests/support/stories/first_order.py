"""Runs a test in a story whose first order is Ready."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from activities.api.kubernetes.kinds import Kind
from tests.support.fakes.rules import V2_6
from tests.support.stories.story import Story, ready


@asynccontextmanager
async def provisioned[AnyStory: Story](kind: type[AnyStory]) -> AsyncIterator[AnyStory]:
    story = kind(V2_6)
    try:
        await story.begins()
        await story.is_placed("one")
        await story.turns(14)
        assert ready(await story.find("one"))
        yield story
    finally:
        await story.close()


async def lose(story: Story, *kinds: Kind) -> None:
    """Removes the objects of these kinds from the ControlPlane's namespace, without running their finalizers."""
    for kind in kinds:
        for live in (await story.admin.list(kind, story.plane))["items"]:
            meta = live["metadata"]
            await story.admin.patch(kind, story.plane, meta["name"], {"metadata": {"finalizers": None}})
            await story.admin.delete(kind, story.plane, meta["name"], meta["uid"])
