"""Failures whose cause passes by itself, and after which no person has to touch the order."""

from datetime import timedelta

from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_REGION, SECRET
from tests.support import clock
from tests.support.fakes.keystone import ADMIN_PASSWORD
from tests.support.fakes.rules import V2_6
from tests.support.stories.planes import plane_test
from tests.support.stories.regions import Entry
from tests.support.stories.story import ready
from tests.support.stories.tenants import story_test

DAY = 24 * 3600


async def all_recover(story):
    await story.keystone_answers()
    await story.rests()
    orders = [await story.world.find(ref) for ref in story.all_refs()]
    assert [live["status"] for live in orders if live and not ready(live)] == []


async def korc_reads_everything_during_a_404(story):
    await story.gateway_answers("404")
    await story.cloud_is_renamed()
    await story.turns(4, 5)


@story_test
async def test_expired_password_is_replaced_although_its_secret_is_not_delivered(story):
    story.keystone.password_life = timedelta(days=5)
    await story.is_rotated("user")
    await story.turns(10, 2)
    await story.keystone_stops()
    await story.turns(6, DAY)
    secret = (SECRET, story.tenant, "one-user-credentials")
    await story.admin.delete(*secret, (await story.admin.get(*secret))["metadata"]["uid"])
    await all_recover(story)


@story_test
async def test_services_existing_project_is_read_again_after_a_gateways_404(story):
    story.keystone.add("Project", "shared")
    await story.order(story.service, account={"project": {"name": "shared"}, "roles": ["admin"]})
    await story.turns(20, 2)
    await korc_reads_everything_during_a_404(story)
    await all_recover(story)


@clock.virtual
async def test_region_is_read_again_after_a_gateways_404():
    story = Entry(V2_6)
    story.admin.lacks.discard(KORC_REGION)
    await story.serve()
    await korc_reads_everything_during_a_404(story)
    await all_recover(story)
    await story.close()


@plane_test
async def test_planes_domain_is_read_again_after_a_gateways_404(story):
    story.korc.hesitates = True
    await story.write("keystone-admin", password=ADMIN_PASSWORD["password"])
    await story.apply_plane()
    while not any(domain.get("status") for domain in (await story.admin.list(KORC_DOMAIN, story.plane))["items"]):
        await story.turns(1, 1)
    await story.gateway_answers("404")
    await story.turns(2, 1)
    await story.keystone_answers()
    await story.turns(20)
    assert await story.reason() == "AdminCredentialReady"
