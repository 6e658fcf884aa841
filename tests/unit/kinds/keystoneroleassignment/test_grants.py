"""One grant has one owner, whatever names lead to it: the product's steps against the fakes."""

from unittest import mock

import pytest

from activities.api.children.naming import CLAIMS, GRANT
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_ROLE_ASSIGNMENT, LEASE
from activities.kinds.keystoneroleassignment import checks as duplicates
from activities.kinds.keystoneroleassignment import claim
from tests.support import clock
from tests.support.fakes.rules import V2_6
from tests.support.stories.groups import RENAMED, Groups
from tests.support.stories.known import in_memory
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported
from tests.support.tenants import prefix

story_test = in_memory(Groups)


def crew(story):
    """The id of the group that the first order names at the start."""
    return next(id_ for id_ in story.keystone.list("Group", {"domainID": story.corp}) if id_ != story.admins)


async def holders(story):
    leases = await story.admin.list(LEASE, story.plane, labels={CLAIMS: GRANT})
    return [lease["spec"]["holderIdentity"].rpartition("/")[2] for lease in leases["items"]]


async def assignment(story, name):
    return await story.admin.get(KORC_ROLE_ASSIGNMENT, story.plane, prefix(story.ref(name)) + "assignment")


async def both_granted(story):
    """Leaves two Ready orders for one grant and no Lease, as the previous release does after a rename."""
    await story.group_is_renamed()
    await story.place("two", RENAMED)
    await story.leases_are_missing()
    with (
        mock.patch.object(claim, "acquire_lease", return_value=()),
        mock.patch.object(duplicates, "check_duplicate") as check,
    ):
        check.return_value = None
        await story.turns(8)
    assert [ready(await story.find(name)) for name in ("one", "two")] == [True, True]


@pytest.mark.parametrize("turns", range(8))
@story_test
async def test_order_for_a_renamed_group_has_the_role_whenever_the_former_order_is_pruned(story, turns):
    await story.group_is_renamed()
    await story.place("two", RENAMED)
    await story.turns(turns, 1)
    await story.delete("one")
    for _ in range(20):
        await story.turns(1, 1)
        assert story.granted() or not ready(await story.find("two"))
    assert (await story.find("one"), ready(await story.find("two")), await holders(story)) == (None, True, ["two"])


@story_test
async def test_second_order_for_a_grant_names_the_first_and_its_deletion_leaves_the_role(story):
    await story.group_is_renamed()
    await story.place("two", RENAMED)
    await story.turns(8)
    reason, message = await reported(story, story.ref("two"))
    assert (reason, "KeystoneRoleAssignment team-a/one has claimed" in message) == ("DuplicateRoleAssignment", True)
    assert await assignment(story, "two") is None
    await story.delete("two")
    await story.turns(8)
    assert (await story.find("two"), story.granted(), await holders(story)) == (None, [crew(story)], ["one"])


@story_test
async def test_stored_order_takes_the_lease_and_stays_ready(story):
    await story.leases_are_missing()
    order, before = await story.find("one"), await assignment(story, "one")
    await story.turns(8)
    assert (await story.find("one"), await holders(story)) == (order, ["one"])
    after = await assignment(story, "one")  # it was annotated while Keystone was asked for the grant
    assert (after["metadata"]["uid"], after["metadata"]["annotations"]) == (before["metadata"]["uid"], {})
    assert (after["spec"], after["status"]) == (before["spec"], before["status"])


@story_test
async def test_order_that_takes_a_free_lease_reports_that_its_role_was_revoked_meanwhile(story):
    await story.leases_are_missing()
    (grant,) = story.keystone.list("RoleAssignment", (await assignment(story, "one"))["status"]["resource"])
    del story.keystone.rows[grant]
    await story.turns(8)
    assert ((await reported(story, story.ref("one")))[0], story.granted()) == ("MissingInKeystone", [])


@story_test
async def test_stored_order_that_loses_the_lease_leaves_the_role_and_grants_it_after_the_owner(story):
    await both_granted(story)
    await story.world.reconcile(story.ref("two"))  # the younger order leaves the Lease to the older one
    for _ in range(5):
        await story.turns(1)
        assert story.granted() == [crew(story)]
    assert (await reported(story, story.ref("two")))[0] == "DuplicateRoleAssignment"
    assert (await assignment(story, "two"), "roleID" in (await story.find("two"))["status"]) == (None, False)
    await story.delete("one")
    await story.turns(16)
    assert (ready(await story.find("two")), story.granted()) == (True, [crew(story)])


@pytest.mark.parametrize("holder", ["", "one", "two"])
@story_test
async def test_deleted_order_leaves_the_role_to_a_paused_stored_order(story, holder):
    await both_granted(story)
    if holder:
        with mock.patch.object(duplicates, "check_duplicate", return_value=None):
            await story.world.reconcile(story.ref(holder))
        assert await holders(story) == [holder]
    await story.pause("two")
    await story.delete("one")
    await story.turns(12)
    assert (await story.find("one"), story.granted()) == (None, [crew(story)])
    await story.go_on("two")
    await story.delete("two")
    await story.turns(12)
    assert (story.granted(), await holders(story)) == ([], [])


@story_test
async def test_two_stored_orders_that_are_deleted_together_revoke_the_role(story):
    await both_granted(story)
    await story.delete("one")
    await story.delete("two")
    await story.turns(14)
    assert (story.granted(), await holders(story)) == ([], [])


@story_test
async def test_revoke_releases_the_lease_only_once_the_role_is_proved_gone(story):
    await story.leases_are_missing()
    revoke_request = Revoked(story)
    await story.gateway_answers("404")
    assert any(access.pending for access in await revoke_request.take(turns=4))
    assert await holders(story) == ["one"]
    await story.keystone_answers()
    assert not any(access.pending for access in await revoke_request.passes())
    assert (story.granted(), await holders(story)) == ([], [])
    await revoke_request.undo()
    assert (story.granted(), await holders(story)) == ([crew(story)], ["one"])


@pytest.mark.parametrize("fate", ["gone", "given up"])
@story_test
async def test_role_is_revoked_although_the_object_of_a_project_that_stays_is_unusable(story, fate):
    """K-ORC lets the assignment go without revoking it, so only the search can end the role."""
    await story.pause("project")
    name = prefix(story.ref("project")) + "project"
    await story.delete("one")
    while (live := await assignment(story, "one")) and "deletionTimestamp" not in live["metadata"]:
        await story.turns(1, 1)
    unguarded = {"metadata": {"finalizers": None}}
    await story.admin.patch(KORC_ROLE_ASSIGNMENT, story.plane, live["metadata"]["name"], unguarded)
    if fate == "gone":
        project = await story.admin.patch(KORC_PROJECT, story.plane, name, unguarded)
        await story.admin.delete(KORC_PROJECT, story.plane, name, project["metadata"]["uid"])
    else:
        await story.korc.of("Project").terminal(name, "invalid configuration: but got 409 instead")
    assert story.granted() == [crew(story)]
    await story.turns(20)
    assert (await story.find("one"), story.granted()) == (None, [])
    assert not [name for _, _, name in story.admin.objects if name.startswith(prefix(story.ref("one")))]


_ONCE_AVOIDED = {
    "a duplicate is restored beside its successor": """
        the order 'one' is deleted; 10 minutes pass
        the second order names the same group; a minute passes
        what is missing is restored from the backup; a minute passes
        the order 'one' is deleted; a minute passes
        """,
    "a restore makes the owner the younger duplicate": """
        the second order names the same group; a minute passes
        the first order is lost and restored without status; a minute passes
        the order 'two' is deleted; a minute passes
        """,
    "a restored duplicate is deleted before it has its ids": """
        the order 'one' is deleted; 10 minutes pass
        nothing happens; a minute passes
        the second order names the same group; a minute passes
        what is missing is restored from the backup
        the order 'one' is deleted; a minute passes
        """,
    "the first order is replaced by force beside a duplicate": """
        the second order names the same group; 10 s pass
        the first order is replaced by force with one for that name in the plane's domain; a minute passes
        """,
    "a restored import is deleted": """
        the first order is lost and restored with status; a minute passes
        the first order's import of the group is deleted; a minute passes
        the first order's import of the domain is deleted; a minute passes
        """,
}


@pytest.mark.parametrize("name", _ONCE_AVOIDED)
def test_story_with_duplicates_or_a_restore_ends_with_a_ready_order(name):
    story = Groups(V2_6)
    checks = story.holds_in_the_end

    async def is_granted():
        await checks()
        assert any([ready(await story.find(name) or {}) for name in ("one", "two")])

    story.holds_in_the_end = is_granted
    clock.run(story.play([line.strip() for line in _ONCE_AVOIDED[name].splitlines()]))
