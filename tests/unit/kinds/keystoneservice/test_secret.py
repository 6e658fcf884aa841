"""The keys that `spec.secret` adds to a KeystoneService's delivered Secret."""

from base64 import b64decode

import pytest

from tests.support.gcfg import gcfg
from tests.support.stories.known import in_memory
from tests.support.stories.services import Services
from tests.support.stories.story import ready


async def delivered(story):
    await story.turns(16, 1)
    assert ready(await story.find("one"))
    data = await story.registered.secret(story.tenant, "one-credentials")
    return {key: b64decode(value).decode() for key, value in data.items()}


@pytest.mark.parametrize(("format_", "key"), [("CloudConf", "cloud.conf"), ("Env", "OS_PASSWORD")])
@in_memory(Services)
async def test_a_format_adds_its_key_and_removes_it_without_a_rotation(story, format_, key):
    await story.is_placed("one")
    plain = await delivered(story)
    await story.edit(story.ref("one"), secret={"formats": [format_]})
    assert plain["password"] in (await delivered(story))[key]
    await story.edit(story.ref("one"), secret=None)
    assert await delivered(story) == plain


@in_memory(Services)
async def test_cloud_conf_has_the_login_of_the_account(story):
    await story.is_placed("one")
    await story.edit(story.ref("one"), secret={"formats": ["CloudConf"]})
    values = await delivered(story)
    options = gcfg(values["cloud.conf"])
    assert (options["username"], options["password"]) == ("imager", values["password"])
    assert (options["tenant-name"], options["auth-url"] in values["clouds.yaml"]) == ("imaging", True)


@in_memory(Services)
async def test_an_account_is_not_ready_while_cloud_conf_cannot_express_its_name(story):
    await story.registered.order("one", account={"userName": "ima\rger", "project": {"name": "p", "create": True}})
    plain = await delivered(story)
    await story.edit(story.ref("one"), secret={"formats": ["CloudConf"]})
    await story.turns(16, 1)
    order = await story.find("one")
    assert not ready(order)
    assert "carriage return in username" in str(order["status"]["conditions"])
    await story.edit(story.ref("one"), secret=None)
    assert await delivered(story) == plain
