"""The doctor finds from the children what an edited order on a target cluster no longer shows."""

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import KORC_SERVICE
from tests.support.registry import REGISTRY
from tests.support.stories.entries import Entries
from tests.support.stories.known import in_memory
from tests.support.stories.targets import on_target, turns, write
from worker.cli.cluster.orders import order_of
from worker.cli.doctor import orders

story_test = in_memory(Entries)


async def entry_on_target(story):
    ref = await on_target(story, allowCatalogEntries=True)
    await story.order(ref, serviceType="dns", endpoints=[{"interface": "public", "url": "https://dns.example.org"}])
    await turns(story, ref)
    assert await checks(story, ref) == []
    return ref


async def checks(story, ref):
    return await orders.check_edits(
        story.admin, REGISTRY, [order_of(story.kind, ref.cluster, await story.world.live(ref))]
    )


@story_test
async def test_children_of_an_order_with_an_edited_plane_reference_are_reported(story):
    ref = await entry_on_target(story)
    forged = {"name": "forged", "namespace": story.tenant, "labels": ownership_labels(ref)}
    await story.admin.create(KORC_SERVICE, {"metadata": forged, "spec": {}})
    assert await checks(story, ref) == []
    for edit in ({"name": "missing"}, {"name": "cp", "namespace": "../elsewhere"}):
        await write(story, ref, {"spec": {"controlPlaneRef": edit}})
        (check,) = await checks(story, ref)
        assert check.text.startswith(f"{ref.workflow_id} has left child objects in namespace {story.plane}")
        assert check.remedy.endswith("c5c3-orders revoke team-b@edge-1")


@story_test
async def test_service_of_a_reserved_type_is_reported_although_the_order_declares_another(story):
    ref = await entry_on_target(story)
    change = {"spec": {"resource": {"type": "identity"}}}
    await story.admin.patch(KORC_SERVICE, story.plane, f"{REGISTRY[ref.kind].marks(ref, '').prefix}service", change)
    (check,) = await checks(story, ref)
    assert f"{ref.workflow_id} has a service of the reserved type 'identity'" in check.text
