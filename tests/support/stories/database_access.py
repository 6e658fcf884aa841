"""Connects to an ordered database, and revokes that access in each possible way."""

import pytest

from activities.api.orders.requests import ROTATE_NOW
from activities.kinds.mariadbdatabase.delivery import live_credential
from tests.support.stories.revoke_requests import Revoked


async def connected(story, name="one"):
    """Places the order, and returns its user, which has a connection."""
    await story.is_placed(name)
    await story.turns(8)
    user = (await story.ordering.delivered(story.ref(name)))["username"]
    story.mariadb.connect(user)
    return user


async def credential(story, name):
    live = await story.find(name)
    return live_credential(live["spec"], live["status"]), live["metadata"]["uid"]


async def rotate_now(story, name):
    leaked, uid = await credential(story, name)
    await story.world.annotate(story.ref(name), ROTATE_NOW, leaked.name(uid))
    await story.turns(4)
    successor, _ = await credential(story, name)
    assert successor.generation > successor.revoked_generation == leaked.generation
    return successor.caveat


async def revoke(story, name):
    (access,) = await Revoked(story).take()
    assert access.done
    return access.message


async def delete(story, name):
    await story.delete(name)
    await story.ordering.taken_down(story.ref(name), seconds=700)  # it may wait for a server
    return ""


ENDS = pytest.mark.parametrize("end", [rotate_now, revoke, delete])
