"""Provisions a RabbitMQVhost in a story, and reads its conditions."""

from tests.support.stories.story import ready


async def served(story):
    await story.is_placed("one")
    await story.turns(7, 1)
    assert ready(await story.find("one")), await story.status()


async def reasons(story):
    conditions = await story.world.conditions(story.one)
    return conditions["VhostReady"]["reason"], conditions["DeliveryReady"]["reason"]
