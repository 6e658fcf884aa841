"""The endpoints of catalog entries and services under a K-ORC with regions, which the stack lacks."""

import copy

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KEYSTONE_SERVICE, KORC_ENDPOINT, KORC_REGION, KORC_SERVICE
from activities.engine.decision_writer import DecisionWriter
from tests.support import clock
from tests.support.fakes.keystone import REGION, SOMEBODY
from tests.support.fakes.rules import V3
from tests.support.stories.entries import endpoints
from tests.support.stories.regions import URL, Entry
from tests.support.stories.story import Story, ready

MOVED = "https://moved.example.org/public"


class Service(Entry):
    kind = KEYSTONE_SERVICE
    plain = "endpoint-public"
    regional = "region-ep-public"
    begins = Story.begins

    async def place(self, name):
        await self.order(self.one, catalog={"serviceType": "workflow", "endpoints": endpoints("public")})

    async def declare(self, declared):
        await self.edit(self.one, catalog={"endpoints": declared})

    def child_name(self, suffix):
        return self.registered.name(self.one, suffix)


both_kinds = pytest.mark.parametrize("kind", [Entry, Service])


def kill_after_each_write(monkeypatch):
    """From now on, every step ends after its first write."""
    perform = DecisionWriter.perform

    async def first_only(self, writes):
        await perform(self, writes[:1])
        raise ApplicationError("killed", non_retryable=True)

    monkeypatch.setattr(DecisionWriter, "perform", first_only)


@pytest.mark.row("CE18")
@both_kinds
def test_service_region_and_endpoint_children_match_the_order_and_the_planes_region(kind):
    async def play():
        story = kind(V3)
        await story.korc_is_upgraded()
        await story.serve()
        await story.has_moved()
        kinds = {"service": KORC_SERVICE, "region": KORC_REGION, story.regional: KORC_ENDPOINT}
        service, region, endpoint = [
            await story.admin.get(kind, story.plane, story.child_name(name)) for name, kind in kinds.items()
        ]
        assert {"type": "workflow", "name": "one", "enabled": True}.items() <= service["spec"]["resource"].items()
        assert region["spec"]["import"] == {"filter": {"name": "RegionOne"}}
        references = {"serviceRef": story.child_name("service"), "regionRef": story.child_name("region")}
        assert endpoint["spec"]["resource"] == {"interface": "public", "url": URL, "enabled": True, **references}
        stem = f"c5c3.io/{kind.kind.kind.lower()}"
        cluster = {f"{stem}-cluster": ""} if kind is Entry else {}
        assert endpoint["metadata"]["labels"] == {f"{stem}-name": "one", f"{stem}-namespace": "team-a", **cluster}
        await story.is_deleted()

    clock.run(play())


@pytest.mark.row("CE09", "C12")
@both_kinds
@pytest.mark.parametrize("set_by_hand", [False, True])
def test_endpoint_moves_to_its_region_without_a_gap_although_each_step_is_killed(kind, set_by_hand, monkeypatch):
    async def play():
        story = kind(V3)
        await story.serve()
        (id_,) = story.keystone.list("Endpoint", {})
        assert (await story.message()).endswith(f"to run once: openstack endpoint set --region RegionOne {id_}")
        if set_by_hand:
            story.keystone.rows[id_].fields["regionID"] = REGION
        await story.korc_is_upgraded()
        kill_after_each_write(monkeypatch)
        for _ in range(24):
            await story.is_woken(turns=0)
            await story.korc.turn()
            assert story.found() or (story.rows("Endpoint") and not set_by_hand)
        await story.has_moved()
        assert (id_ in story.keystone.rows) is set_by_hand

    clock.run(play())


@pytest.mark.parametrize("set_by_hand", [False, True])
@pytest.mark.parametrize("writes", [3, 5, 6, 10])
def test_service_deleted_while_its_endpoint_moves_to_the_region_leaves_nothing(writes, set_by_hand, monkeypatch):
    async def play():
        story = Service(V3)
        await story.serve()
        if set_by_hand:
            (row,) = [row for row in story.keystone.rows.values() if row.kind == "Endpoint"]
            row.fields["regionID"] = REGION
        await story.korc_is_upgraded()
        with monkeypatch.context() as patched:
            kill_after_each_write(patched)
            for _ in range(writes):
                await story.korc.turn()
                await story.is_woken(turns=0)
        story.holds = _either_child_may_write(story)
        await story.is_deleted()

    clock.run(play())


def _either_child_may_write(story):
    """The fake Keystone takes the regional child for a stranger to the plain child's endpoint."""

    async def holds():
        assert not [each for each in story.keystone.trespasses if each.endswith(SOMEBODY)]

    return holds


@both_kinds
@pytest.mark.parametrize(
    ("change", "field", "reported"),
    [
        ({"enabled": False}, "region", "is disabled in Keystone"),
        ({"regionID": "West"}, "region", "is in region 'West'"),
        ({"regionID": "West"}, "regionID", "is in region 'West'"),
    ],
)
def test_an_endpoint_that_an_administrator_has_changed_moves_only_once_that_is_undone(kind, change, field, reported):
    async def play():
        story = kind(V3)
        story.korc.region_field = field
        story.holds = _either_child_may_write(story)
        await story.serve()
        story.rows("Endpoint")[0].update(change)
        before = copy.deepcopy(story.rows("Endpoint"))
        await story.korc_is_upgraded()
        await story.is_woken()
        assert (story.rows("Endpoint"), reported in await story.message()) == (before, True)
        story.rows("Endpoint")[0].update(enabled=True, regionID=REGION)
        await story.turns(20, 20)
        await story.has_moved()

    clock.run(play())


@both_kinds
def test_a_regional_endpoint_stays_in_the_region_to_which_an_administrator_has_moved_it(kind):
    async def play():
        story = kind(V3)
        await story.korc_is_upgraded()
        await story.serve()
        (id_,) = story.keystone.list("Endpoint", {})
        story.keystone.rows[id_].fields["regionID"] = "West"
        await story.declare([{"interface": "public", "url": MOVED}])
        await story.turns(8, 1)
        assert [row["regionID"] for row in story.rows("Endpoint")] == ["West"]
        assert (await story.message()).endswith(f"has run: openstack endpoint set --region RegionOne {id_}")
        story.keystone.rows[id_].fields["regionID"] = REGION
        await story.turns(12, 20)
        await story.has_moved(MOVED)

    clock.run(play())


@both_kinds
@pytest.mark.parametrize("region", [REGION, "West"])
def test_a_move_never_adopts_an_administrators_endpoint_with_the_same_url(kind, region):
    async def play():
        story = kind(V3)
        await story.serve()
        theirs = story.keystone.create("Endpoint", {**story.rows("Endpoint")[0], "regionID": region}, SOMEBODY)
        await story.korc_is_upgraded()
        await story.is_woken(12)
        assert ready(await story.find("one")) is (region == "West")
        assert len(story.rows("Endpoint")) == 2
        story.keystone.remove(theirs)
        await story.turns(20, 20)
        await story.has_moved()

    clock.run(play())


@pytest.mark.parametrize("plain", ["has the same endpoint", "has no id"])
def test_regionless_duplicate_of_cobaltcores_endpoint_child_is_removed_harmlessly(plain):
    """An earlier release has made it, or a restore has brought it back."""

    async def play():
        story = Service(V3)
        await story.korc_is_upgraded()
        await story.serve()
        regional = await story.admin.get(KORC_ENDPOINT, story.plane, story.child_name(story.regional))
        meta = {
            "name": story.child_name(story.plain),
            "namespace": story.plane,
            "labels": regional["metadata"]["labels"],
        }
        resource = {key: value for key, value in regional["spec"]["resource"].items() if key != "regionRef"}
        await story.admin.create(KORC_ENDPOINT, {"metadata": meta, "spec": {**regional["spec"], "resource": resource}})
        if plain == "has the same endpoint":
            await story.korc.turn()
        await story.declare([{"interface": "public", "url": MOVED}])
        await story.is_woken()
        await story.has_moved(MOVED)
        assert regional["status"]["id"] in story.keystone.rows

    clock.run(play())


def test_region_child_is_deleted_when_the_catalog_is_removed_from_the_spec():
    async def play():
        story = Service(V3)
        await story.korc_is_upgraded()
        await story.serve()
        await story.edit(story.one, catalog=None)
        await story.turns(16, 1)
        assert (story.children(), story.rows("Service")) == ([], [])

    clock.run(play())


def test_deleted_region_import_does_not_fail_working_endpoints():
    async def play():
        story = Service(V3)
        await story.korc_is_upgraded()
        await story.serve()
        region = await story.admin.get(KORC_REGION, story.plane, story.child_name("region"))
        await story.admin.delete(KORC_REGION, story.plane, story.child_name("region"), region["metadata"]["uid"])
        await story.is_woken(3)
        await story.has_moved()
        await story.is_deleted()

    clock.run(play())


@both_kinds
@pytest.mark.parametrize("region", ["Elsewhere", None])
def test_a_resync_reports_an_endpoint_that_has_left_the_region(kind, region):
    async def play():
        story = kind(V3)
        await story.korc_is_upgraded()
        await story.serve()
        (id_,) = story.keystone.list("Endpoint", {})
        story.keystone.rows[id_].fields["regionID"] = region
        await story.world.reconcile(story.one, resync=True)
        for _ in range(3):
            await story.others_act()
            await story.world.reconcile(story.one)
        assert f"`openstack endpoint set --region=RegionOne {id_}`" in await story.message()

    clock.run(play())
