"""An order that fails with an emoji in its spec names the field."""

import pytest

from activities.keystone.messages import describe_unstorable
from tests.support.stories.tenants import reported, story_test


@pytest.mark.parametrize(
    ("spec", "named"),
    [
        ({"description": "🚀", "projectName": "𠮷"}, "spec.description, spec.projectName"),
        ({"catalog": {"endpoints": [{"url": "http://a"}, {"url": "http://a/🚀"}]}}, "spec.catalog.endpoints[1].url"),
    ],
)
def test_each_field_with_a_character_of_four_bytes_is_named(spec, named):
    assert f"Remove it from {named}." in describe_unstorable(spec)


def test_shorter_characters_and_fields_without_the_limit_are_not_named():
    assert describe_unstorable({"userName": "É本☃", "serviceName": "🚀", "secret": {"cloudName": "🚀"}}) == ""


@story_test
async def test_field_is_named_only_by_an_order_that_is_not_ready(story):
    project, credential = story.part("one", "project"), story.part("one", "credential")
    await story.edit(project, description="🚀")  # the fake Keystone stores it
    await story.edit(credential, roles=["🚀"])
    await story.turns(14)
    assert "spec.roles[0]" in (await reported(story, credential))[1]
    assert "emoji" not in str(await story.world.conditions(project))
