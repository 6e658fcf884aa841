"""A retained project outlives its order, and no write erases what an administrator has set on a project."""

import pytest

from activities.api.kubernetes.kinds import EVENT, KEYSTONE_PROJECT, KORC_PROJECT, LEASE
from activities.clients.errors import ClusterError
from tests.support.stories.known import in_memory
from tests.support.stories.projects import Projects
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, reported

project_test = in_memory(Projects)
BY_HAND = {"tags": ["billing"], "description": "Cost centre 7"}


async def served(story, **spec):
    """Returns the id of the project that the order `one` has made."""
    await story.order(story.ref("one"), projectName="atlas", **spec)
    await story.turns(8, 1)
    assert ready(await story.find("one")), await reported(story, story.ref("one"))
    return (await story.find("one"))["status"]["projectID"]


async def removed(story, name="one"):
    await story.delete(name)
    await story.turns(10, 1)
    assert await story.find(name) is None


async def message(story, name="one"):
    return (await story.world.conditions(story.ref(name)))["ProjectReady"]["message"]


def set_by_hand(story, id_, **more):
    fields = story.keystone.rows[id_].fields
    fields |= {**BY_HAND, "tags": sorted([*fields["tags"], "billing"]), **more}
    return dict(fields)


@project_test
async def test_retained_project_stays_and_no_later_order_takes_it_back(story):
    id_ = await served(story, deletionPolicy="Retain")
    assert "The project is kept when this order is deleted." in await message(story)
    await removed(story)
    assert id_ in story.keystone.rows
    assert not (await story.admin.list(LEASE, story.plane))["items"]

    await story.retains("one")
    await story.turns(6, 1)
    reason, text = await reported(story, story.ref("one"))
    assert reason == "ProjectCollision"
    assert "`c5c3-orders plane assign openstack/cp team-a --project atlas`" in text
    assert "an earlier order of this namespace has left it" in text
    assert "delete" not in text


@project_test
async def test_project_stays_retained_when_the_field_is_dropped_and_the_child_is_applied_again(story):
    id_ = await served(story, deletionPolicy="Retain")
    await story.is_pruned("one")
    await story.cloud_is_renamed()
    await story.turns(8, 1)
    assert (await story.child("one"))["spec"]["cloudCredentialsRef"]["cloudName"] == "root"
    assert "The project is kept" in await message(story)
    await removed(story)
    assert id_ in story.keystone.rows


@pytest.mark.parametrize("turns", [0, 8])
@project_test
async def test_explicit_delete_takes_retain_back_also_just_before_the_deletion(story, turns):
    id_ = await served(story, deletionPolicy="Retain")
    await story.takes_retain_back("one")
    await story.turns(turns, 1)
    await removed(story)
    assert id_ not in story.keystone.rows


@pytest.mark.parametrize("spec", [{"deletionPolicy": "Retain"}, {"existing": True}])
@pytest.mark.parametrize("obstacle", ["just edited", "renamed", "frozen", "no plane"])
@project_test
async def test_deletion_reads_the_spec_and_leaves_the_project_unchanged(story, spec, obstacle):
    id_ = await served(story)
    before = set_by_hand(story, id_, name="maps" if obstacle == "renamed" else "atlas", enabled=False)
    if obstacle == "frozen":
        await story.world.assign()
    if obstacle == "no plane":
        await story.world.delete_plane()
    await story.edit(story.ref("one"), **spec)
    await story.turns(0 if obstacle == "just edited" else 6, 1)
    await removed(story)
    assert story.keystone.rows[id_].fields == before
    assert await story.child("one") is None


async def retain_projects(story, value=True):
    await story.edit_plane(namespaceAssignments=[{"namespace": story.tenant, "retainProjects": value}])


async def events(story):
    return [each["message"] for each in (await story.admin.list(EVENT, story.plane))["items"]]


@pytest.mark.parametrize("is_renamed", [False, True])
@pytest.mark.parametrize("then", ["not reconciled", "assigned", "unassigned", "no plane"])
@project_test
async def test_assignment_retains_a_project_whatever_its_policy_also_once_it_is_gone(story, then, is_renamed):
    id_ = await served(story, deletionPolicy="Delete")
    # The child of a renamed project cannot be detached before the teardown.
    before = set_by_hand(story, id_, name="maps" if is_renamed else "atlas")
    await retain_projects(story)
    if then != "not reconciled":
        await story.turns(12, 1)
        assert "The namespace assignment has retainProjects" in await message(story)
        assert ("The project is kept when" in await message(story)) != is_renamed
    if then == "unassigned":
        await story.world.assign()
    if then == "no plane":
        await story.world.delete_plane()
    await removed(story)
    assert story.keystone.rows[id_].fields == before
    assert (await story.child("one"), await events(story)) == (None, [])


@pytest.mark.parametrize("then", ["not reconciled", "unassigned"])
@pytest.mark.parametrize("policy", ["Delete", None])
@project_test
async def test_explicit_delete_applies_again_without_retain_projects(story, policy, then):
    await retain_projects(story)
    id_ = await served(story, **({"deletionPolicy": policy} if policy else {}))
    await retain_projects(story, False)
    if then == "unassigned":
        await story.turns(12, 1)
        assert "retainProjects" not in await message(story)
        await story.world.assign()
    await removed(story)
    assert (id_ in story.keystone.rows) == (policy is None)


@project_test
async def test_deleting_a_project_logs_its_id_and_creates_one_event(story, caplog):
    caplog.set_level("INFO")
    id_ = await served(story)
    await removed(story)
    logged = [line for line in caplog.messages if "deleting project" in line.lower()]
    assert logged == [f"deleting project 'atlas' ({id_}) in Keystone"]
    (event,) = await events(story)
    assert event.startswith(f"Deleting project 'atlas' ({id_}) of {story.ref('one').workflow_id}.")


@project_test
async def test_child_is_not_deleted_without_the_plane_if_it_cannot_be_detached(story):
    id_ = await served(story)
    await story.world.delete_plane()
    await story.retains("one")

    send = story.admin._request

    async def refuse_detaching(method, kind, *args, **options):
        if "managedOptions" in (options.get("body") or {}).get("spec", {}):
            raise ClusterError("patching", 403, "Forbidden", "a policy")
        return await send(method, kind, *args, **options)

    story.admin._request = refuse_detaching
    await removed(story)
    assert "deletionTimestamp" not in (await story.child("one"))["metadata"]
    assert id_ in story.keystone.rows


@project_test
async def test_renamed_project_is_not_marked_as_retained_and_the_order_says_so(story):
    id_ = await served(story)
    story.keystone.rows[id_].fields["name"] = "maps"
    await story.retains("one")
    await story.turns(6, 1)
    reason, text = await reported(story, story.ref("one"))
    assert (reason, story.keystone.rows[id_].fields["name"]) == ("ProjectFailed", "maps")
    assert "To accept the new name" in text
    assert "Deleting this order leaves the project in Keystone" in text
    assert "not marked as retained yet" in text


@project_test
async def test_retained_project_stays_when_somebody_deletes_its_child(story):
    id_ = await served(story, deletionPolicy="Retain")
    await story.child_is_deleted("one")
    await story.turns(6, 1)
    assert "This order created it, but its K-ORC object has since been deleted" in await message(story)

    await story.is_allowed()
    await story.uses_existing("one")
    await story.turns(8, 1)
    assert ready(await story.find("one"))
    assert (await story.find("one"))["status"]["projectID"] == id_
    assert not await story.world.name_claims()


@pytest.mark.parametrize("enabled", [True, False])
@pytest.mark.parametrize("write", ["Retain", "login"])
@project_test
async def test_write_keeps_the_administrators_tags_description_and_state(story, write, enabled):
    id_ = await served(story)
    before = set_by_hand(story, id_, enabled=enabled)
    await (story.retains("one") if write == "Retain" else story.cloud_is_renamed())
    await story.turns(12, 1)
    spec = (await story.child("one"))["spec"]
    assert "managedOptions" in spec if write == "Retain" else spec["cloudCredentialsRef"]["cloudName"] == "root"
    assert story.keystone.rows[id_].fields == before
    assert ready(await story.find("one")) == enabled


@project_test
async def test_description_follows_the_spec_and_stays_when_the_field_is_removed(story):
    id_ = await served(story, description="The atlas")
    row = story.keystone.rows[id_]
    assert row.fields["description"] == "The atlas"
    tags = set_by_hand(story, id_)["tags"]
    await story.edit(story.ref("one"), description="Maps")
    await story.turns(10, 1)
    assert (row.fields["description"], row.fields["tags"]) == ("Maps", tags)

    await story.edit(story.ref("one"), description=None, deletionPolicy="Retain")
    await story.turns(10, 1)
    assert row.fields["description"] == "Maps"

    # What the administrator has removed does not come back, except for the order's tag.
    row.fields |= {"description": "", "tags": []}
    await story.cloud_is_renamed()
    await story.turns(10, 1)
    assert ready(await story.find("one"))
    assert (row.fields["description"], row.fields["tags"]) == ("", [tag for tag in tags if tag != "billing"])


@pytest.mark.parametrize("hesitates", [False, True])
@project_test
async def test_restored_child_finds_its_project_by_the_orders_tag_alone(story, hesitates):
    id_ = await served(story)
    set_by_hand(story, id_)
    await story.retains("one")
    await story.turns(10, 1)
    await story.backup_is_made()
    row = story.keystone.rows[id_]
    row.fields["tags"] = sorted({*row.fields["tags"], "gold"} - {"billing"})
    before = dict(row.fields)

    story.korc.hesitates = hesitates
    await story.lose_and_restore([story.ref("one")], status=False)
    await story.turns(16, 1)
    assert ready(await story.find("one"))
    assert ((await story.find("one"))["status"]["projectID"], row.fields) == (id_, before)


@pytest.mark.parametrize("policy", [None, "Retain"])
@project_test
async def test_project_that_another_order_imports_stays_even_with_an_explicit_delete(story, policy):
    id_ = await served(story, **({"deletionPolicy": policy} if policy else {}))
    await story.is_allowed()
    await story.uses_existing("two")
    await story.turns(8, 1)
    await story.takes_retain_back("one")
    await removed(story)
    assert id_ in story.keystone.rows
    assert ready(await story.find("two"))


@pytest.mark.parametrize("maker", ["project", "service"])
@in_memory(Tenants)
async def test_project_stays_for_an_importer_of_the_other_kind(story, maker):
    project = story.part("two", "project")
    account = {"project": {"name": "billing", "create": maker == "service"}, "roles": ["admin"]}
    await story.order(project, projectName="billing", existing=maker == "service")
    await story.order(story.service, account=account)
    await story.turns(16, 1)
    id_ = story.keystone.id_of("Project", "billing")
    allowed = [{"name": "billing", "domainName": "Default", "id": id_}]
    await story.edit_plane(namespaceAssignments=[{"namespace": story.tenant, "allowedProjects": allowed}])
    await story.turns(8, 1)

    leaving = project if maker == "project" else story.service
    await story.delete_order(leaving)
    await story.turns(30, 10)
    assert await story.world.find(leaving) is None
    assert id_ in story.keystone.rows


@project_test
async def test_collision_with_another_order_advises_no_deletion_and_ends_with_that_order(story):
    await served(story)
    await story.is_placed("two")
    await story.turns(4, 1)
    reason, text = await reported(story, story.ref("two"))
    assert (reason, text.startswith("Another order has claimed project 'atlas'")) == ("ProjectCollision", True)
    advice = text.replace("if the other order and its project are deleted", "")
    assert not any(words in advice for words in ("delete", "earlier order", "one"))
    assert "If the project's owner agrees to share it" in advice

    await removed(story)
    await story.turns(4, 1)  # far less than the two minutes for which a probe is trusted
    assert ready(await story.find("two"))
    assert len((await story.admin.list(KORC_PROJECT, story.plane))["items"]) == 1


@project_test
async def test_name_that_is_too_long_for_keystone_is_refused_with_the_limit(story):
    await story.order(story.ref("one"), projectName="p" * 65)
    await story.turns(2, 1)
    assert "has more than 64 characters" in await message(story)
    assert not (await story.admin.list(KORC_PROJECT, story.plane))["items"]


@project_test
async def test_successor_with_another_project_name_does_not_delete_the_retained_project(story):
    id_ = await served(story, deletionPolicy="Retain")
    ref = story.ref("one")
    await story.admin.patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"metadata": {"finalizers": None}})
    await story.delete("one")
    await story.order(ref, projectName="borealis", deletionPolicy="Delete")
    await story.turns(6, 1)
    await removed(story)
    assert id_ in story.keystone.rows
