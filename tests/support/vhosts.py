"""Helpers for the tests of a vhost's ownership. Tags are computed independently of the product."""

import hashlib

from activities.api.orders.identity import OrderRef
from tests.support.kinds import KINDS


def tags_of(order: OrderRef) -> list[str]:
    """Returns the tags that the order's vhost has in the broker."""
    digest = hashlib.sha256(f"{order.cluster}/{order.namespace}/{order.name}".encode()).hexdigest()
    return ["c5c3-orders", f"c5c3-orders-owner-{digest}"]


async def vanish(story, *kinds):
    """Removes these children and the order's status, and leaves the broker as it is."""
    await lose(story, *kinds)
    await story.status_is_lost()


async def lose(story, *kinds):
    """Removes these children, and leaves the broker as it is."""
    for kind in kinds:
        meta = (await story.child(kind))["metadata"]
        await story.admin.patch(KINDS[kind], story.plane, meta["name"], {"metadata": {"finalizers": None}})
        await story.admin.delete(KINDS[kind], story.plane, meta["name"], meta["uid"])
