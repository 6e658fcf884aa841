"""A catalog entry under a K-ORC with regions, which exists only as the model."""

import pytest

from tests.support import clock
from tests.support.fakes.rules import MAIN
from tests.support.stories.entries import Entries
from tests.support.stories.story import ready
from workflows.api.kinds import KORC_ENDPOINT, KORC_REGION, KORC_SERVICE


@pytest.mark.row("CE18")
def test_the_children_follow_from_the_order_and_the_planes_region():
    async def play():
        story = Entries(MAIN)
        await story.korc_is_upgraded()
        await story.begins()
        await story.is_placed("one")
        await story.turns(14)
        kinds = {"service": KORC_SERVICE, "region": KORC_REGION, "endpoint-public": KORC_ENDPOINT}
        service, region, endpoint = [
            await story.admin.get(kind, story.plane, story.child_name(name)) for name, kind in kinds.items()
        ]
        assert {"type": "workflow", "name": "one", "enabled": True}.items() <= service["spec"]["resource"].items()
        assert region["spec"]["import"] == {"filter": {"name": "RegionOne"}}
        references = {"serviceRef": story.child_name("service"), "regionRef": story.child_name("region")}
        assert endpoint["spec"]["resource"] == {
            "interface": "public",
            "url": "https://flows.example.org/public",
            "enabled": True,
            **references,
        }
        stem = "c5c3.io/keystonecatalogentry"
        assert endpoint["metadata"]["labels"] == {
            f"{stem}-name": "one",
            f"{stem}-namespace": "team-a",
            f"{stem}-cluster": "",
        }
        await story.delete("one")
        await story.rests()
        await story.nothing_is_left()
        assert story.region in story.keystone.rows

    clock.run(play())


@pytest.mark.row("CE09")
@pytest.mark.parametrize("set_by_hand", [False, True])
def test_plain_endpoints_move_to_the_region_without_a_gap(set_by_hand):
    async def play():
        story = Entries(MAIN)
        await story.begins()
        await story.is_placed("one")
        await story.turns(14)
        (plain,) = story.rows("Endpoint")
        plain |= {"regionID": story.region} if set_by_hand else {}
        await story.korc_is_upgraded()
        await story.world.reconcile(story.one)
        for _ in range(8):
            await story.turns(1)
            assert story.rows("Endpoint")
        assert [row["regionID"] for row in story.rows("Endpoint")] == [story.region]
        assert await story.admin.get(KORC_ENDPOINT, story.plane, story.child_name("endpoint-public-plain")) is None
        assert ready(await story.find("one"))

    clock.run(play())
