"""What an order learns about a role reaches the application credentials that list it."""

import re

import pytest

from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_ROLE
from activities.api.orders.identity import OrderRef
from activities.keystone.logins.unreadable import remark_in
from activities.keystone.lookups.findings import FINDING
from tests.support.fakes.keystone import INSTALLATION, SOMEBODY
from tests.support.stories.leaks import rotate_now
from tests.support.stories.rotation import KINDS, generation, holder, logs_in, rotate
from tests.support.stories.snapshots import begun_test_on_each_korc
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, reported
from tests.support.tenants import CREDENTIAL, PROJECT, ROLE, USER

DAY = 24 * 3600


class RetiredRoles(Tenants):
    """The first tenant can have more orders, and may order the roles `legacy` and `modern`.

    was_checked  a child has had a finding, or a request for a drift check
    """

    async def begins(self):
        self.extra: list[OrderRef] = []
        self.was_checked = False
        await super().begins()
        for name in ("legacy", "modern"):
            self.keystone.add("Role", name, maker=INSTALLATION)
        allowed = ["member", "reader", "legacy", "modern"]
        await self.edit_plane(namespaceAssignments=[{"namespace": self.tenant, "allowedRoles": allowed}])

    def refs(self, name):
        return [*super().refs(name), *(self.extra if name == "one" else ())]

    async def holds(self):
        await super().holds()
        self.was_checked |= self.has_findings()

    def has_findings(self):
        return any(FINDING in (live["metadata"].get("annotations") or ()) for live in self.admin.objects.values())

    async def _only_ordered_roles(self, tenant):
        """The tests grant roles that the base class does not know."""

    async def add(self, kind, name, **spec):
        self.extra.append(OrderRef(kind=kind, cluster="", namespace=self.tenant, name=f"one-{name}"))
        await self.order(self.extra[-1], **spec, **self._pair("one"))
        return self.extra[-1]

    async def with_legacy_role(self, kind="credential", *, in_grace=False):
        """Returns the order with the credential, which is at generation 2, and the order that assigns the role."""
        ref, self.user = await holder(self, kind)
        assigning = ref
        if kind == "credential":
            assigning = await self.add(ROLE, "legacy", role="legacy")
        else:
            await self.edit(ref, account={"roles": ["member", "legacy"]})
        await self.turns(12, 1)
        if not in_grace:
            await self.turns(1, DAY)
            await self.turns(8)
        assert await generation(self, ref) == 2
        assert "legacy" in (await logs_in(self, ref)).roles
        return ref, assigning

    async def drop_legacy_role(self, assigning):
        if assigning.kind == ROLE:
            await self.delete_order(assigning)
        else:
            await self.edit(assigning, account={"roles": ["member"]})

    def delete_legacy_role(self):
        self.keystone.remove(self.keystone.id_of("Role", "legacy"))

    def legacy_grant(self):
        (grant,) = self.keystone.list("RoleAssignment", {"roleID": self.keystone.id_of("Role", "legacy")})
        return grant

    def credentials(self):
        return self.keystone.list("ApplicationCredential", {"userID": self.user})

    async def resync(self, ref):
        await self.world.reconcile(ref, resync=True)
        await self.turns(12)

    async def messages(self, ref):
        return " ".join(each["message"] for each in (await self.world.conditions(ref)).values())

    async def works_at(self, ref, expected_generation):
        assert ready(await self.world.live(ref)), await reported(self, ref)
        assert await generation(self, ref) == expected_generation
        assert await logs_in(self, ref)


def story_test(test):
    return begun_test_on_each_korc(RetiredRoles, test)


# -- a team removes a role --------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_removing_a_role_rotates_once_with_overlap_so_that_the_role_can_be_deleted(story, kind):
    ref, assigning = await story.with_legacy_role(kind)
    loaded = await story.auth(ref)
    await story.drop_legacy_role(assigning)
    await story.turns(16)
    await story.works_at(ref, 3)
    assert story.keystone.token_for(loaded).roles == {"member"}

    await story.turns(1, DAY)
    await story.turns(10)
    story.delete_legacy_role()
    await story.works_at(ref, 3)
    assert len(story.credentials()) == 1
    assert "unusable" not in await story.messages(ref)


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_rotation_waits_until_keystone_has_revoked_the_role(story, kind):
    ref, assigning = await story.with_legacy_role(kind)
    story.korc.stalled = {"RoleAssignment"}
    await story.drop_legacy_role(assigning)
    await story.turns(12)
    assert len(story.credentials()) == 1

    story.korc.stalled = set()
    await story.turns(16)
    story.delete_legacy_role()
    await story.works_at(ref, 3)


@story_test
async def test_rotation_for_a_removed_role_waits_for_a_running_grace_period(story):
    ref, assigning = await story.with_legacy_role(in_grace=True)
    await story.drop_legacy_role(assigning)
    await story.turns(16)
    await story.works_at(ref, 2)
    assert len(story.credentials()) == 2

    await story.turns(1, DAY)
    await story.turns(12)
    story.delete_legacy_role()
    await story.works_at(ref, 3)


@story_test
async def test_check_that_a_rotation_has_overtaken_is_withdrawn(story):
    ref, assigning = await story.with_legacy_role()
    await story.world.reconcile(ref, resync=True)
    await story.drop_legacy_role(assigning)
    await story.turns(24, 1)
    await story.works_at(ref, 3)
    assert (story.was_checked, story.has_findings()) == (True, False)


@story_test
async def test_swapping_two_roles_rotates_once(story):
    ref, assigning = await story.with_legacy_role()
    story.korc.stalled = {"RoleAssignment"}
    await story.add(ROLE, "modern", role="modern")
    await story.turns(4)
    story.korc.stalled = set()
    await story.delete_order(assigning)
    await story.turns(16)
    await story.turns(1, DAY)
    await story.turns(12)
    await story.works_at(ref, 3)
    assert (await logs_in(story, ref)).roles == {"member", "modern"}


@story_test
async def test_renaming_a_role_assignment_causes_no_rotation(story):
    ref, assigning = await story.with_legacy_role()
    await story.add(ROLE, "renamed", role="legacy")
    await story.turns(2)
    await story.delete_order(assigning)
    await story.turns(20)
    await story.works_at(ref, 2)
    assert "legacy" in (await logs_in(story, ref)).roles


@pytest.mark.parametrize(
    "first", [(), (ROLE,), (USER, PROJECT, ROLE)], ids=["at once", "roles first", "credential last"]
)
@story_test
async def test_deleting_a_team_creates_no_credential_and_requests_no_check(story, first):
    await story.with_legacy_role()
    before = set(story.credentials())
    for kinds, turns in ((first, 16), ((USER, PROJECT, ROLE, CREDENTIAL), 30)):
        for ref in story.refs("one"):
            if ref.kind in kinds:
                await story.delete_order(ref)
        for _ in range(turns):
            await story.turns(1, 2)
            assert set(story.credentials()) <= before
    assert not any(state.asked_at for state in story.world.inspections.values())
    assert [await story.world.find(each) for each in story.refs("one")] == [None] * 5


# -- an administrator deletes a role or a grant -----------------------------------------------------------------------


@pytest.mark.parametrize("in_grace", [False, True], ids=["settled", "in a grace period"])
@story_test
async def test_no_dead_credential_is_ready_once_the_assignment_has_missed_its_role(story, in_grace):
    ref, assigning = await story.with_legacy_role(in_grace=in_grace)
    restricted = await story.add(CREDENTIAL, "restricted", roles=["member"])
    await story.turns(12)
    story.delete_legacy_role()
    await story.resync(assigning)
    assert (await reported(story, ref))[0] == "MissingInKeystone"
    await story.works_at(restricted, 2)

    await story.delete_order(assigning)
    await story.turns(16)
    await story.works_at(ref, 3)
    assert not (await story.world.live(ref))["status"].get("previousCredentialGeneration")


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_dropping_a_deleted_role_replaces_the_dead_credential_during_a_grace_period(story, kind):
    ref, assigning = await story.with_legacy_role(kind, in_grace=True)
    story.delete_legacy_role()
    await story.drop_legacy_role(assigning)
    await story.turns(24)
    await story.works_at(ref, 3)
    assert not story.has_findings()
    assert "unusable" not in await story.messages(ref)


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_recreating_a_role_and_its_assignment_replaces_the_dead_credential(story, kind):
    ref, assigning = await story.with_legacy_role(kind, in_grace=True)
    story.delete_legacy_role()
    story.keystone.add("Role", "legacy", maker=INSTALLATION)
    await story.resync(assigning)
    name = re.search("delete roles[^ ]* ([^ ]+)", await story.messages(assigning))[1]
    role_import = await story.admin.get(KORC_ROLE, story.plane, name)
    await story.admin.delete(KORC_ROLE, story.plane, name, role_import["metadata"]["uid"])
    await story.turns(30)
    await story.works_at(ref, 3)
    assert "legacy" in (await logs_in(story, ref)).roles


@story_test
async def test_revoked_grant_causes_no_rotation_and_a_later_deletion_of_the_role_is_noticed(story):
    ref, assigning = await story.with_legacy_role()
    story.keystone.remove(story.legacy_grant())
    await story.resync(assigning)
    await story.works_at(ref, 2)

    story.delete_legacy_role()
    await story.resync(assigning)
    assert (await reported(story, ref))[0] == "MissingInKeystone"


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_manually_deleted_credential_is_replaced_only_on_request_even_in_a_grace_period(story, kind):
    ref, _ = await story.with_legacy_role(kind, in_grace=True)
    story.keystone.remove(story.credentials()[-1])
    await story.resync(ref)
    assert ((await reported(story, ref))[0], await generation(story, ref)) == ("MissingInKeystone", 2)

    await rotate(story, ref)
    await story.turns(16)
    await story.works_at(ref, 3)


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_rotate_now_names_a_credential_that_keystone_keeps_because_it_lists_a_deleted_role(story, kind):
    ref, _ = await story.with_legacy_role(kind)
    (unusable,) = story.credentials()
    story.keystone.remove(story.legacy_grant())
    story.delete_legacy_role()
    for _ in range(2):
        await rotate_now(story, ref)
        await story.turns(20)
        assert await logs_in(story, ref)
        assert unusable in story.credentials()
        commands = re.findall("/users/([^`]+)`", remark_in(await story.messages(ref)))
        assert commands == [f"{story.user}/application_credentials/{unusable}"]

    story.keystone.remove(unusable)
    await rotate_now(story, ref)
    await story.turns(20)
    assert "unusable" not in await story.messages(ref)


@story_test
async def test_previous_credential_is_named_if_its_role_is_deleted_during_the_grace_period(story):
    ref, assigning = await story.with_legacy_role()
    (previous,) = story.credentials()
    await story.drop_legacy_role(assigning)
    await story.turns(16)
    story.delete_legacy_role()
    await story.turns(1, DAY)
    await story.turns(16)
    await story.works_at(ref, 3)
    assert previous in remark_in(await story.messages(ref))


async def lose_manual_role(story):
    """Returns an order whose credential lists a role that was granted, withdrawn and deleted manually."""
    ref, story.user = await holder(story, "credential")
    (grant, *_) = story.keystone.list("RoleAssignment", {"userID": story.user})
    legacy = story.keystone.id_of("Role", "legacy")
    story.keystone.create("RoleAssignment", story.keystone.rows[grant].fields | {"roleID": legacy}, SOMEBODY)
    await rotate_now(story, ref)
    await story.turns(20)
    assert "legacy" in (await logs_in(story, ref)).roles
    story.keystone.remove(story.legacy_grant())
    story.delete_legacy_role()
    return ref


@story_test
async def test_resync_reports_a_credential_that_lists_a_manually_granted_and_deleted_role(story):
    ref = await lose_manual_role(story)
    await story.resync(ref)
    assert (await reported(story, ref))[0] == "MissingInKeystone"


@pytest.mark.parametrize("is_disabled", [False, True])
@story_test
async def test_order_whose_credential_lists_a_deleted_role_can_be_deleted(story, is_disabled):
    ref = await lose_manual_role(story)
    story.keystone.rows[story.user].fields["enabled"] = not is_disabled
    await story.delete_order(ref)
    await story.turns(30)
    assert await story.world.find(ref) is None


@pytest.mark.parametrize("is_deleted", [False, True])
@story_test
async def test_unreadable_credential_whose_id_is_lost_is_replaced_or_released(story, is_deleted):
    """A restore loses the ID, and so does K-ORC 3 when it reads the credential again."""
    ref = await lose_manual_role(story)
    (child,) = (await story.admin.list(KORC_APPLICATION_CREDENTIAL, story.plane))["items"]
    await story.korc._patch_status({**child, "kind": "ApplicationCredential"}, dict.fromkeys(child["status"]))
    await story.korc.turn()
    if is_deleted:
        await story.delete_order(ref)
    await story.turns(30)
    if is_deleted:
        assert await story.world.find(ref) is None
    else:
        await story.works_at(ref, 3)
        assert child["metadata"]["name"] in await story.messages(ref)


@story_test
async def test_unanswered_lookup_does_not_block_a_revocation(story):
    ref, story.user = await holder(story, "credential")
    (leaked,) = story.credentials()
    reconcile = story.korc._reconcile

    async def skip_lookups(live):
        if not live["metadata"]["name"].endswith("-readable-probe"):
            await reconcile(live)

    story.korc._reconcile = skip_lookups
    await rotate_now(story, ref)
    await story.turns(20)
    assert leaked not in story.credentials()


@story_test
async def test_each_new_role_reaches_the_credential_at_once_until_five_are_valid(story):
    roles = [f"extra-{number}" for number in range(5)]
    for name in roles:
        story.keystone.add("Role", name, maker=INSTALLATION)
    await story.edit_plane(namespaceAssignments=[{"namespace": story.tenant, "allowedRoles": ["member", *roles]}])
    ref, story.user = await holder(story, "credential")
    loaded = []
    for name in roles:
        loaded.append(await story.auth(ref))
        await story.add(ROLE, name, role=name)
        await story.turns(16)
        await story.turns(1, 3600)
    assert [len(story.keystone.token_for(auth).roles) for auth in loaded] == [1, 2, 3, 4, 5]
    assert "lacks the role 'extra-4' until the oldest is deleted" in await story.messages(ref)
    status = (await story.world.live(ref))["status"]
    assert status["nextRotation"] == status["olderCredentialDeleteAt"] < status["previousCredentialDeleteAt"]

    await story.turns(1, DAY - 5.5 * 3600)
    await story.turns(10)
    assert story.keystone.token_for(loaded[0])
    await story.turns(1, 3600)
    await story.turns(16)
    assert (await logs_in(story, ref)).roles == {"member", *roles}
    assert [auth["application_credential_id"] in story.keystone.rows for auth in loaded] == [False, *[True] * 4]

    await rotate_now(story, ref)
    await story.turns(24)
    assert len(story.credentials()) == 1
