"""Which orders hold a team's deletion: not those that are applied during it, but a credential that is still in use."""

import pytest

from activities.api.kubernetes.kinds import SECRET
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, roles_of, story_test


@story_test
async def test_team_that_is_applied_during_its_deletion_becomes_ready_with_other_logins(story):
    former = [await story.auth(story.part("one", part)) for part in ("user", "credential")]
    await story.is_applied_during_deletion()
    await story.rests()
    assert [ready(await story.world.live(ref)) for ref in story.refs("one")] == [True] * 4
    assert [story._token(auth) for auth in former] == [None, None]


@pytest.mark.parametrize("has_child", [False, True])
@story_test
async def test_order_from_the_second_of_the_deletion_holds_it_only_with_a_child(story, has_child):
    role, user = story.part("one", "role"), story.part("one", "user")
    await story.part_is_deleted("credential")
    await story.rests()
    if has_child:
        await story.strip(role)
        story.abandoned.add(role)
    else:
        await story.delete_order(role)
    await story.rests()
    await story.order(role, role="member", **story._pair("one"))
    await story.delete_order(user)
    await story.rests()
    if has_child:
        assert (await reported(story, user))[0] == "ReferencedByRoleAssignments"
    else:
        assert await story.world.find(user) is None


@pytest.mark.parametrize("end", ["released", "ten minutes", "revoked"])
@story_test
async def test_every_role_stays_while_a_deleted_credential_waits_for_its_consumers(story, end):
    member, credential = story.part("one", "role"), story.part("one", "credential")
    reader = story.part("two", "role")
    await story.order(reader, role="reader", **story._pair("one"))
    await story.turns(14)
    secret = (SECRET, story.tenant, f"{credential.name}-credentials")
    await story.admin.patch(*secret, {"metadata": {"finalizers": ["openstack.k-orc.cloud/image"]}})
    for ref in (member, reader, credential):
        await story.delete_order(ref)
    await story.turns(12)
    assert roles_of(story, "one-user") == ["member", "reader"]
    assert "already being deleted" in (await reported(story, member))[1]

    if end == "released":
        await story.admin.patch(*secret, {"metadata": {"finalizers": None}})
    elif end == "revoked":
        await story.is_revoked()
    else:
        await story.world.annotate(credential, "c5c3.io/paused", "true")
        await story.turns(1, 480)
    await story.turns(20, 1)
    assert roles_of(story, "one-user") == (["reader"] if end == "ten minutes" else [])
