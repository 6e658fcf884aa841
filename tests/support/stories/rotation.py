"""Rotates the credential of any Keystone kind, and reads the result."""

from activities.api.steps.payloads import RotationRequest
from tests.support.fakes.keystone import Refused
from tests.support.stories.story import ready
from tests.support.world import run

KINDS = ("credential", "service")


async def holder(story, kind, **rotation):
    """A Ready order that delivers an application credential, and the row of its user."""
    if kind == "credential":
        ref, name = story.part("one", "credential"), "one-user"
        await story.edit(ref, rotation=rotation)
    else:
        ref, name = story.service, "billing"
        await story.order(ref, account=account("ApplicationCredential", **rotation))
    await story.turns(20, 1)
    assert ready(await story.world.live(ref))
    return ref, story.keystone.id_of("User", name)


def account(type_="Password", **rotation):
    project = {"name": "billing", "create": True}
    return {
        "project": project,
        "roles": ["member"],
        "credentialType": type_,
        "rotation": {"mode": "Scheduled", **rotation},
    }


async def generation(story, ref):
    status = (await story.world.live(ref))["status"]
    return (status["account"]["applicationCredential"] if ref == story.service else status)["credentialGeneration"]


async def rotate(story, ref, live=None):
    """The activity of the update `rotate`."""
    request = RotationRequest(inputs=await story.world.inputs(ref), generation=live or await generation(story, ref))
    activity = {"KeystoneService": "nudge_account", "KeystoneUser": "request_password"}.get(
        ref.kind, "request_credential"
    )
    await run(story.world.steps.activities[activity], request)


async def logs_in(story, ref):
    try:
        return story.keystone.token_for(await story.auth(ref))
    except Refused:
        return None
