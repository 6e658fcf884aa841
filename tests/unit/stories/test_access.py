"""Access that was taken away is gone, and no tenant gets another's: the product's steps against the fakes."""

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_ROLE_ASSIGNMENT, KORC_USER
from tests.support import clock
from tests.support.fakes.rules import V2_6, VERSIONS
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, reported, roles_of, story_test
from tests.support.tenants import prefix


def play(*lines, korc=V2_6):
    clock.run(Tenants(korc).play(lines))


# -- interim names ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("korc", VERSIONS)
def test_a_user_with_the_name_of_another_orders_child_is_not_adopted(korc):
    play(
        "the second tenant orders a user under the name of the service's child; a minute passes",
        "the service is placed; a minute passes",
        korc=korc,
    )


@pytest.mark.parametrize("name", ["c5c3-new-1", " C5C3-NÉW-1"])
@story_test
async def test_names_with_the_reserved_prefix_c5c3_new_are_refused(story, name):
    user, project = story.part("two", "user"), story.part("two", "project")
    await story.order(user, userName=name)
    await story.order(project, projectName=name)
    await story.order(story.service, account={"userName": name, "adopt": True, "project": {"name": "one-project"}})
    await story.turns(6)
    for ref in (user, project, story.service):
        reason, message = await reported(story, ref)
        assert reason.endswith("Collision")
        assert "'c5c3-new-', which is reserved" in message
    assert (story.keystone.names("User"), story.keystone.names("Project")) == (["one-user"], ["one-project"])


async def begun_by_an_earlier_release(story):
    """A tenant has a user under the name of the service's User, and that User has no name yet. Returns both names."""
    await story.user_is_named("the name of the service's child")
    await story.turns(8)
    await story.service_is_placed()
    child = f"{prefix(story.service)}user"
    while await story.admin.get(KORC_USER, story.plane, child) is None:
        await story.turns(1)
    await story.admin.patch(KORC_USER, story.plane, child, {"spec": {"resource": {"name": None}}})
    return child, story.keystone.id_of("User", child)


@pytest.mark.parametrize("adopted", [False, True])
@story_test
async def test_nameless_user_child_of_an_earlier_release_never_keeps_another_tenants_user(story, adopted):
    child, theirs = await begun_by_an_earlier_release(story)
    await (story.korc.turn() if adopted else story.world.reconcile(story.service))
    await story.turns(16)
    live = await story.world.live(story.service)
    assert ready(live)
    assert live["status"]["account"]["userID"] == story.keystone.id_of("User", "billing") != theirs
    assert story.keystone.id_of("User", child) == theirs
    await story.holds_in_the_end()


@story_test
async def test_orders_that_share_a_user_both_report_it_and_the_last_one_deletes_it(story):
    child, shared = await begun_by_an_earlier_release(story)
    await story.korc.turn()
    named = {"metadata": {"annotations": {"c5c3.io/keystone-id": shared}}, "spec": {"resource": {"name": "billing"}}}
    await story.admin.patch(KORC_USER, story.plane, child, named)
    await story.korc.turn()
    story.keystone.trespasses.clear()
    tenant, password = story.part("two", "user"), story.keystone.rows[shared].secret
    await story.edit(tenant, passwordGeneration=2)
    await story.turns(6)
    for ref in (tenant, story.service):
        reason, message = await reported(story, ref)
        assert (reason, "is shared by two orders" in message) == ("ServiceAccountCollision", True)
    assert story.keystone.rows[shared].secret == password

    story.delivered.clear()
    await story.delete_order(tenant)
    await story.turns(8)
    assert await story.world.find(tenant) is None
    assert shared in story.keystone.rows
    assert (await reported(story, story.service))[0] == "ServiceAccountCollision", "the tenant still has the password"

    story.keystone.rows[shared].maker = f"User {child}"
    await story.delete_order(story.service)
    await story.turns(10)
    assert shared not in story.keystone.rows


# -- Keystone's administrator -----------------------------------------------------------------------------------------


async def rotated_by_hand(story, ref):
    if ref == story.service:
        emptied = {"metadata": {"annotations": {"cobaltcore.c5c3.io/password-generation": ""}}}
        await story.admin.patch(KORC_USER, story.plane, f"{prefix(ref)}user", emptied)
    else:
        await story.edit(ref, passwordGeneration=2)


@pytest.mark.parametrize("hesitates", [False, True], ids=["whole status", "id first"])
@pytest.mark.parametrize("order", ["user", "service", "adopting service"])
@story_test
async def test_rotation_gives_a_disabled_user_a_new_password_without_enabling_it(story, order, hesitates):
    ref, name = (story.part("one", "user"), "one-user") if order == "user" else (story.service, "billing")
    account = {"project": {"name": "billing", "create": True}, "roles": ["member"], "adopt": "adopting" in order}
    await story.order(story.service, account=account)
    await story.turns(16, 1)
    user = story.keystone.rows[story.keystone.id_of("User", name)]
    user.fields["enabled"], password = False, user.secret
    story.korc.hesitates = hesitates
    await rotated_by_hand(story, ref)
    await story.turns(12, 1)
    assert (user.fields["enabled"], user.secret != password) == (False, True)
    reason, message = await reported(story, ref)
    assert (reason, "is disabled in Keystone" in message) == ("ServiceAccountsFailed", True)

    user.fields["enabled"] = True
    assert story._token(await story.auth(ref)), "the password is delivered only once the order has noticed"
    await story.turns(24)
    assert ready(await story.world.live(ref))
    assert user.fields["enabled"]
    await story.holds_in_the_end()


@pytest.mark.parametrize("order", ["user", "service"])
@story_test
async def test_rotation_keeps_the_description_that_an_administrator_gave_a_user(story, order):
    ref, name = (story.part("one", "user"), "one-user") if order == "user" else (story.service, "billing")
    await story.order(story.service, account={"project": {"name": "billing", "create": True}, "roles": ["member"]})
    await story.turns(16, 1)
    user = story.keystone.rows[story.keystone.id_of("User", name)]
    # K-ORC can report 1,024 characters, but accepts only 255.
    for generation, description in enumerate(["Ask Ann", "Ask Ann", "é" * 1024, ""], 2):
        user.fields["description"], password = description, user.secret
        await (story.edit(ref, passwordGeneration=generation) if order == "user" else rotated_by_hand(story, ref))
        await story.turns(12, 1)
        assert (user.fields["description"], user.secret != password) == (description[:255], True)
        assert ready(await story.world.live(ref))
    await story.holds_in_the_end()


@story_test
async def test_user_whose_description_is_too_long_for_korc_is_not_rotated_until_it_is_shortened(story):
    ref, user = story.part("one", "user"), story.keystone.rows[story.keystone.id_of("User", "one-user")]
    user.fields |= {"enabled": False, "description": "banned " * 200}
    password = user.secret
    await story.edit(ref, passwordGeneration=2)
    await story.turns(6)
    assert (user.fields["enabled"], user.secret) == (False, password)
    reason, message = await reported(story, ref)
    assert (reason, "description that is too long" in message) == ("ServiceAccountsFailed", True)

    user.fields |= {"enabled": True, "description": ""}
    await story.turns(20)
    assert ready(await story.world.live(ref))
    assert user.secret != password


@pytest.mark.parametrize("turns", range(4))
@story_test
async def test_user_disabled_on_its_korc_child_during_a_rotation_stays_disabled(story, turns):
    ref = story.part("one", "user")
    await story.is_rotated("user")
    await story.turns(turns, 1)
    await story.admin.patch(KORC_USER, story.plane, f"{prefix(ref)}user", {"spec": {"resource": {"enabled": False}}})
    await story.turns(12, 1)
    assert story.keystone.rows[story.keystone.id_of("User", "one-user")].fields["enabled"] is False


@story_test
async def test_user_renamed_in_keystone_is_not_rotated_until_it_has_its_name_again(story):
    ref, user = story.part("one", "user"), story.keystone.rows[story.keystone.id_of("User", "one-user")]
    user.fields["name"], password = "quarantined", user.secret
    await story.edit(ref, passwordGeneration=2)
    await story.turns(6)
    assert (user.fields["name"], user.secret) == ("quarantined", password)
    assert "was renamed to 'quarantined'" in (await reported(story, ref))[1]

    user.fields["name"] = "one-user"
    await story.turns(20)
    assert ready(await story.world.live(ref))
    assert user.secret != password


@pytest.mark.parametrize("kind", ["Project", "Service"])
@story_test
async def test_plane_edit_does_not_reenable_a_disabled_project_or_service(story, kind):
    await story.order(story.service, catalog={"serviceType": "rating"})
    await story.turns(8)
    row = story.keystone.rows[story.keystone.id_of(kind, "one-project" if kind == "Project" else "billing")]
    row.fields["enabled"] = False
    await story.cloud_is_renamed()
    await story.turns(8)
    assert row.fields["enabled"] is False
    ref = story.part("one", "project") if kind == "Project" else story.service
    assert "is disabled in Keystone" in (await reported(story, ref))[1]


# -- revocation -------------------------------------------------------------------------------------------------------


def test_credential_is_revoked_if_deleted_while_keystone_is_down_and_a_password_is_rotating():
    play("Keystone stops answering", "the user gets a new generation", "the credential is deleted; a minute passes")


def test_role_is_revoked_although_keystone_refuses_the_admin_password_for_a_while():
    play("Keystone refuses the plane's admin password", "the role and the credential are deleted; a minute passes")


@pytest.mark.parametrize("requests", range(12))
@pytest.mark.parametrize("part", ["credential", "role"])
@story_test
async def test_access_is_revoked_whichever_request_the_outage_starts_at(story, part, requests):
    if part == "role":
        await story.part_is_deleted("credential")
        await story.turns(12)
    story.keystone.stops_after = requests
    await story.part_is_deleted(part)
    await story.turns(14)
    await story.heals()
    await story.turns(24)
    assert await story.world.find(story.part("one", part)) is None
    assert story.keystone.names("ApplicationCredential") == []


@pytest.mark.parametrize("part", ["user", "project"])
@story_test
async def test_a_resource_whose_id_was_never_recorded_is_deleted_after_an_outage(story, part):
    ref, kind = story.part("two", part), part.capitalize()
    await story.order(ref)
    while len(story.keystone.names(kind)) < 2:
        await story.others_act()
        if len(story.keystone.names(kind)) < 2:
            await story.world.reconcile(ref)
    korc = story.korc.of(kind)
    await story.admin.patch(korc.kind, story.plane, f"{prefix(ref)}{part}", {"status": None}, sub="status")
    story.keystone.up = False
    await story.delete_order(ref)
    await story.world.torn_down(ref)
    await story.turns(6)
    story.keystone.up = True
    await story.turns(8)
    assert await story.world.find(ref) is None
    assert story.keystone.names(kind) == [f"one-{part}"]


# -- what an earlier order has left -----------------------------------------------------------------------------------


@story_test
async def test_assignment_recreated_with_another_role_revokes_the_former_role(story):
    await story.role_is_replaced("reader")
    await story.turns(20)
    assert ready(await story.world.live(story.part("one", "role")))
    assert roles_of(story, "one-user") == ["reader"]


@story_test
async def test_assignment_recreated_for_another_user_revokes_the_former_users_role(story):
    role = story.part("one", "role")
    await story.order(story.part("two", "user"))
    await story.admin.patch(KEYSTONE_ROLE_ASSIGNMENT, role.namespace, role.name, {"metadata": {"finalizers": None}})
    await story.delete_order(role)
    await story.order(role, role="member", userRef={"name": "two-user"}, projectRef={"name": "one-project"})
    story.orders, story.all_refs = (), lambda: [role, story.part("two", "user")]
    await story.turns(24)
    assert (roles_of(story, "one-user"), roles_of(story, "two-user")) == ([], ["member"])


# -- names ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", [" glance", "bob ", "\tservice-glance", "\u00a0bob"])
@story_test
async def test_a_name_with_white_space_at_an_end_is_refused(story, name):
    user, project = story.part("two", "user"), story.part("two", "project")
    await story.order(user, userName=name)
    await story.order(project, projectName=name)
    await story.order(story.service, account={"userName": name, "adopt": True, "project": {"name": "one-project"}})
    await story.turns(8)
    for ref in (user, project, story.service):
        assert "leading or trailing whitespace" in (await reported(story, ref))[1]
    assert (story.keystone.names("User"), story.keystone.names("Project")) == (["one-user"], ["one-project"])


# -- rotation ---------------------------------------------------------------------------------------------------------


@story_test
async def test_emptied_generation_annotation_rotates_an_application_credential_once(story):
    project = {"name": "billing", "create": True}
    await story.order(
        story.service, account={"project": project, "roles": ["member"], "credentialType": "ApplicationCredential"}
    )
    await story.turns(20)
    before = await story.auth(story.service)
    await rotated_by_hand(story, story.service)
    await story.turns(20)
    live = await story.world.live(story.service)
    assert ready(live)
    assert (await story.auth(story.service))["application_credential_id"] != before["application_credential_id"]
    assert live["status"]["account"]["applicationCredential"]["credentialGeneration"] == 2


@story_test
async def test_a_scheduled_rotation_that_has_to_wait_for_keystone_stays_due(story):
    project, rotation = {"name": "billing", "create": True}, {"mode": "Scheduled", "interval": "1h"}
    await story.order(story.service, account={"project": project, "roles": ["member"], "rotation": rotation})
    await story.turns(16)
    story.keystone.up = False
    await story.turns(1, 3600)
    await story.turns(8)
    story.keystone.up = True
    await story.turns(12)
    assert (await story.world.live(story.service))["status"]["account"]["passwordGeneration"] == 2
    await story.holds_in_the_end()
