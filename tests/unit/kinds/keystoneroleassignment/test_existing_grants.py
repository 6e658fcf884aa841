"""Roles of groups on an existing project: the product's steps against the fakes."""

import pytest

from activities.api.kubernetes.kinds import KORC_ROLE_ASSIGNMENT
from activities.api.orders.identity import OrderRef
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.groups import GROUP, Groups
from tests.support.stories.known import in_memory
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported
from tests.support.tenants import PROJECT, prefix


class Books(Groups):
    """The namespaces team-a and team-b may use the project books. Only the first has ordered it so far."""

    async def begins(self):
        await self.registered.plane()
        self.books = self.keystone.add("Project", "books", domainID=self.corp)
        self.crew = self.keystone.id_of("Group", GROUP["name"])
        self.others = []
        await self.allow(GROUP)
        await self.bring_in(self.ref("project"))
        await self.turns(6, 1)

    async def allow(self, *groups, id_=""):
        project = {"name": "books", "domainName": "corp", "id": id_ or self.books}
        entry = {"allowedRoles": ["member"], "allowedGroups": list(groups), "allowedProjects": [project]}
        await self.edit_plane(namespaceAssignments=[{"namespace": name, **entry} for name in (self.tenant, "team-b")])

    async def bring_in(self, ref):
        await self.order(ref, existing=True, projectName="books", domainName="corp")

    def all_refs(self):
        return [*super().all_refs(), *self.others]

    def grant_by_hand(self):
        ids = {"roleID": self.keystone.id_of("Role", "member"), "groupID": self.crew, "projectID": self.books}
        return self.keystone.create("RoleAssignment", ids, SOMEBODY)

    async def reason(self):
        return (await reported(self, self.ref("one")))[0]


story_test = in_memory(Books)


@pytest.mark.parametrize("requests", range(7))
@story_test
async def test_grant_by_hand_is_refused_and_never_touched_whenever_keystone_fails(story, requests):
    by_hand = story.grant_by_hand()
    await story.place("one")
    await story.keystone_stops_later(requests)
    await story.turns(8)
    await story.heals()
    await story.turns(1, 200)
    await story.turns(8, 1)
    assert await story.reason() == "RoleAssignmentCollision"
    assert await story.admin.get(KORC_ROLE_ASSIGNMENT, story.plane, prefix(story.ref("one")) + "assignment") is None
    await story.delete("one")
    await story.delete("project")
    await story.rests()
    await story.nothing_is_left()
    assert by_hand in story.keystone.rows


@story_test
async def test_revoke_leaves_a_grant_by_hand(story):
    by_hand = story.grant_by_hand()
    await story.place("one")
    await story.turns(8, 1)
    assert not any(access.pending for access in await Revoked(story).take())
    assert by_hand in story.keystone.rows


@story_test
async def test_order_grants_the_role_once_the_grant_by_hand_is_removed_and_revokes_it_in_the_end(story):
    by_hand = story.grant_by_hand()
    await story.place("one")
    await story.turns(8, 1)
    story.keystone.remove(by_hand)
    await story.turns(2, 121)
    await story.turns(8, 1)
    assert (await story.reason(), story.granted()) == ("AllReady", [story.crew])
    await story.delete("one")
    await story.delete("project")
    await story.rests()
    await story.nothing_is_left()
    assert story.books in story.keystone.rows


@story_test
async def test_order_in_a_second_namespace_names_no_other_and_takes_the_role_over(story):
    await story.place("one")
    await story.turns(10, 1)
    project = OrderRef(kind=PROJECT, cluster="", namespace="team-b", name="theirs")
    second = OrderRef(kind=story.kind.kind, cluster="", namespace="team-b", name="second")
    story.others = [project, second]
    await story.bring_in(project)
    await story.order(second, group=GROUP, projectRef={"name": "theirs"}, role="member")
    await story.turns(14, 1)
    reason, message = await reported(story, second)
    assert (reason, story.tenant in message) == ("DuplicateRoleAssignment", False)
    await story.delete("one")
    for _ in range(20):
        await story.turns(1, 1)
        assert story.granted() or not ready(await story.world.live(second))
    assert ready(await story.world.live(second))


@story_test
async def test_role_is_frozen_without_consent_although_the_projects_status_reads_ready(story):
    """The owner of a target cluster can write that status."""
    story.all_refs = lambda: [story.ref("one")]
    await story.allow(GROUP, id_="f" * 32)
    await story.place("one")
    await story.turns(8, 1)
    assert (await story.reason(), story.granted()) == ("ProjectNotAllowed", [])
    await story.allow(GROUP)
    await story.turns(10, 1)
    assert (await story.reason(), story.granted()) == ("AllReady", [story.crew])


@story_test
async def test_order_that_has_lost_its_assignment_still_owns_the_grant(story):
    await story.place("one")
    await story.turns(10, 1)
    name = prefix(story.ref("one")) + "assignment"
    live = await story.admin.patch(KORC_ROLE_ASSIGNMENT, story.plane, name, {"metadata": {"finalizers": None}})
    await story.admin.delete(KORC_ROLE_ASSIGNMENT, story.plane, name, live["metadata"]["uid"])
    await story.turns(6, 1)
    assert await story.reason() == "AllReady"
