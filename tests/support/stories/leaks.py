"""Replaces a leaked credential, as `rotate --now` does."""

from activities.api.orders.requests import ROTATE_NOW
from activities.api.steps.payloads import RotationRequest
from tests.support.registry import REGISTRY
from tests.support.world import run


async def live(story, ref):
    order = await story.world.live(ref)
    return REGISTRY[ref.kind].credential(order["spec"], order["status"])


async def rotate_now(story, ref, *, withdraws=True):
    """Annotates the order and, as its workflow does, passes the request on. Returns the leaked generation."""
    leaked = await live(story, ref)
    await story.world.annotate(ref, ROTATE_NOW, leaked.name((await story.world.live(ref))["metadata"]["uid"]))
    if rotation := REGISTRY[ref.kind].rotation:
        request = RotationRequest(inputs=await story.world.inputs(ref), generation=leaked.generation)
        await run(story.world.steps.activities[rotation.activity], request)
    if rotation and withdraws:
        await story.world.annotate(ref, ROTATE_NOW, None)  # as a GitOps tool may
    return leaked.generation
