"""`after-restore` between a restore and K-ORC's start, against the fakes. tests/prove/test_restore.py has K-ORC."""

from copy import deepcopy
from unittest import mock

import pytest

from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_PROJECT, KORC_USER
from activities.clients.errors import ClusterError, Conflict
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.rules import VERSIONS
from tests.support.stories.known import in_memory
from tests.support.stories.story import RESTORES, ready
from tests.support.stories.tenants import reported, roles_of, story_test
from tests.support.stories.vhosts import Vhosts
from tests.support.tenants import prefix
from worker.cli.output.errors import CommandError
from worker.cli.restore.report import RepairCounts

ID = "c5c3.io/keystone-id"
either_backup = pytest.mark.parametrize("status", [True, False], ids=["with status", "without status"])


def row(story, kind, name):
    return story.keystone.rows[story.keystone.id_of(kind, name)]


def child(story, part):
    return ({"user": KORC_USER, "project": KORC_PROJECT}[part], story.plane, prefix(story.part("one", part)) + part)


async def with_service(story):
    await story.service_is_placed()
    await story.turns(14)
    await story.backup_is_made()


@either_backup
@story_test
async def test_korc_undoes_no_change_that_is_younger_than_the_backup(story, status):
    await with_service(story)
    await story.user_is_disabled()
    row(story, "Project", "one-project").fields.update(name="renamed", tags=["gold"], enabled=False)
    (grant,) = story.keystone.list("RoleAssignment", {"userID": story.keystone.id_of("User", "billing")})
    del story.keystone.rows[grant]
    before = {id_: deepcopy(each.fields) for id_, each in story.keystone.rows.items()}
    await story.lose_and_restore(story.all_refs(), status=status)
    report = await story.after_restore()
    await story.turns(20)
    assert (report.without_id, report.unfinished) == ([], [])
    assert {id_: each.fields for id_, each in story.keystone.rows.items()} == before


@either_backup
@story_test
async def test_team_that_was_deleted_after_the_backup_is_not_created_again(story, status):
    await story.delete("one")
    await story.rests()
    await story.lose_and_restore(story.all_refs(), status=status)
    await story.after_restore()
    await story.turns(20)
    assert story.made_for_orders() == {}
    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()


@either_backup
@story_test
async def test_dry_run_writes_nothing_and_a_second_run_has_nothing_to_do(story, status):
    await with_service(story)
    await story.lose_and_restore(story.all_refs(), status=status)
    before = dict(story.admin.objects)
    planned = await story.after_restore(dry_run=True)
    assert story.admin.objects == before
    assert (await story.after_restore()).changes == planned.changes != RepairCounts()
    assert (await story.after_restore()).changes == RepairCounts()
    assert all(live.get("spec") == before[place].get("spec") for place, live in story.admin.objects.items())


@story_test
async def test_cluster_that_was_never_restored_only_gets_new_credentials(story):
    await with_service(story)
    assert (await story.after_restore()).changes == RepairCounts(passwords=2, logins=1, credentials=1)
    await story.rests()
    assert all([ready(await story.world.live(ref)) for ref in (*story.refs("one"), story.service)])
    await story.holds_in_the_end()


@story_test
async def test_kept_password_is_not_replaced(story):
    before = row(story, "User", "one-user").secret
    await story.lose_and_restore(story.all_refs(), status=False)
    await story.after_restore(keep_passwords=True)
    await story.rests()
    assert row(story, "User", "one-user").secret == before
    assert all([ready(await story.world.live(ref)) for ref in story.refs("one")])


@story_test
async def test_update_that_was_unfinished_at_the_backup_is_repeated_without_enabling_the_project(story):
    await story.edit(story.part("one", "project"), description="new")
    await story.admin.patch(*child(story, "project"), {"spec": {"resource": {"description": "new"}}})
    await story.backup_is_made()
    project = row(story, "Project", "one-project")
    project.fields["enabled"] = False
    await story.lose_and_restore(story.all_refs(), status=True)
    await story.after_restore()
    await story.turns(20)
    assert (project.fields["description"], project.fields["enabled"]) == ("new", False)


@either_backup
@story_test
async def test_backup_of_a_revoked_namespace_disables_a_user_that_was_enabled_since(story, status):
    await story.is_revoked()
    await story.turns(20)
    await story.backup_is_made()
    row(story, "User", "one-user").fields["enabled"] = True
    await story.lose_and_restore(story.all_refs(), status=status)
    await story.after_restore()
    assert (await story.after_restore()).changes == RepairCounts()
    for _ in range(2):  # the revoke request reads the user, and then wakes K-ORC
        await story.revocations.turn()
        await story.korc.turn()
    await story.turns(4)
    assert row(story, "User", "one-user").fields["enabled"] is False


@story_test
async def test_children_that_are_restored_without_finalizers_still_delete_their_resources(story):
    await story.lose_and_restore(story.all_refs(), status=False)
    await story.admin.patch(*child(story, "user"), {"metadata": {"finalizers": None}})
    await story.user_is_disabled()
    await story.after_restore(keep_passwords=True)
    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()


@story_test
async def test_stored_project_gets_its_id_without_waking_korc(story):
    before = await story.admin.patch(*child(story, "project"), {"metadata": {"annotations": {ID: None}}})
    await story.turns(1)
    meta = (await story.admin.get(*child(story, "project")))["metadata"]
    assert (meta["annotations"][ID], meta["generation"]) == (before["status"]["id"], before["metadata"]["generation"])


@pytest.mark.parametrize("remedy", ["return", "accept"])
@story_test
async def test_replaced_project_is_reported_with_both_ids_until_a_person_chooses(story, remedy):
    ref, former = story.part("one", "project"), story.keystone.id_of("Project", "one-project")
    story.keystone.rows[former].fields["name"] = "renamed"
    await story.lose_and_restore(story.all_refs(), status=False)
    await story.turns(20)
    new = story.keystone.id_of("Project", "one-project")
    reason, message = await reported(story, ref)
    assert (reason, former in message, new in message) == ("ProjectFailed", True, True)
    assert not ready(await story.world.live(story.part("one", "credential")))

    if remedy == "return":
        assert len((await story.after_restore()).replaced) == 1
    else:
        await story.admin.patch(*child(story, "project"), {"metadata": {"annotations": {ID: new}}})
    await story.rests()
    chosen = former if remedy == "return" else new
    for part in ("project", "role"):
        live = await story.world.live(story.part("one", part))
        assert (ready(live), live["status"]["projectID"]) == (True, chosen)
    assert {former, new} <= story.keystone.rows.keys()
    assert "member" in roles_of(story, "one-user")


@story_test
async def test_refused_writes_are_listed_and_a_missing_right_ends_the_command(story):
    with mock.patch.object(story.admin, "patch", side_effect=Conflict("patching", 409, "Conflict", "it has changed")):
        assert len((await story.after_restore()).failed) == 3
    forbidden = ClusterError("patching", 403, "Forbidden", "no right")
    with mock.patch.object(story.admin, "patch", side_effect=forbidden), pytest.raises(CommandError, match="no right"):
        await story.after_restore()


@story_test
async def test_credential_is_deleted_although_its_restored_user_has_no_status_yet(story):
    await story.lose_and_restore(story.all_refs(), status=False)
    await story.after_restore(keep_passwords=True)
    await story.part_is_deleted("user")
    await story.part_is_deleted("credential")
    await story.turns(20)
    assert await story.world.find(story.part("one", "credential")) is None
    assert story.keystone.list("ApplicationCredential", {"userID": story.keystone.id_of("User", "one-user")}) == []


@story_test
async def test_deleted_role_ends_on_a_replaced_project_and_on_its_replacement(story):
    row(story, "Project", "one-project").fields["name"] = "renamed"
    await story.lose_and_restore(story.all_refs(), status=False)
    await story.turns(20)
    assert roles_of(story, "one-user") == ["member", "member"]
    await story.access_is_withdrawn()
    await story.rests()
    assert (await story.world.find(story.part("one", "role")), roles_of(story, "one-user")) == (None, [])


@pytest.mark.parametrize("how", RESTORES)
@pytest.mark.parametrize("korc", VERSIONS)
@story_test
async def test_backup_of_a_revoked_team_that_is_gone_leaves_the_next_owner_of_its_name_alone(story, korc, how):
    story.korc.version = korc
    await story.is_revoked()
    await story.turns(20)
    await story.backup_is_made()
    await story.delete("one")
    await story.rests()
    story.keystone.create("User", {"name": "one-user", "domainID": "default", "enabled": True}, SOMEBODY)
    before = deepcopy(story.keystone.rows)
    await story.is_restored_as(story.all_refs(), how)
    await story.turns(20)
    assert story.keystone.rows == before
    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()
    assert story.keystone.rows == before


@pytest.mark.parametrize("how", RESTORES)
@story_test
async def test_restored_revocation_keeps_a_later_rename_and_can_be_undone(story, how):
    await story.is_revoked()
    await story.turns(20)
    await story.backup_is_made()
    user = row(story, "User", "one-user")
    user.fields["name"] = "departed"
    await story.cloud_is_renamed()  # any write of the spec would now wake K-ORC
    await story.is_restored_as(story.all_refs(), how)
    await story.turns(20)
    assert (user.fields["name"], user.fields["enabled"]) == ("departed", False)
    await story.revocations.finish()
    await story.rests()
    assert all([ready(await story.world.live(ref)) for ref in story.refs("one")])


@story_test
async def test_persons_unsent_disable_is_left_to_korc(story):
    await story.admin.patch(*child(story, "user"), {"spec": {"resource": {"enabled": False}}})
    await story.backup_is_made()
    await story.is_restored_as(story.all_refs(), "with status")
    await story.turns(20)
    assert row(story, "User", "one-user").fields["enabled"] is False


@story_test
async def test_snapshot_from_before_a_leak_gets_a_working_credential(story):
    ref = story.part("one", "credential")
    leaked = await story.auth(ref)
    await story.grace_ends()
    await story.is_rotated("credential")
    await story.rests()
    await story.credential_is_restored("with its uids")
    await story.rests()
    assert (bool(story._token(await story.auth(ref))), story._token(leaked)) == (True, None)


@in_memory(Vhosts)
async def test_snapshot_from_before_a_leak_does_not_keep_the_vhosts_ended_user(story):
    await story.is_placed("one")
    await story.rests()
    await story.backup_is_made()
    leaked = await story.login()
    await story.edit(story.one, passwordGeneration=2)
    await story.rests()
    await story.is_restored("with its uids")
    await story.turns(12, 1)
    assert (story.broker.opens(await story.login()), story.broker.opens(leaked)) == (True, False)


@pytest.mark.parametrize("is_previous", [False, True])
@story_test
async def test_credential_that_korcs_drift_detection_makes_again_is_deleted_at_once(story, is_previous):
    story.korc.version = VERSIONS[-1]
    ref = story.part("one", "credential")
    leaked = await story.auth(ref)
    if is_previous:
        await story.is_rotated("credential")
        await story.turns(8)
    del story.keystone.rows[leaked["application_credential_id"]]
    place = (KORC_APPLICATION_CREDENTIAL, story.plane, f"{prefix(ref)}credential-v1")
    await story.admin.patch(*place, {"status": {"conditions": None}}, sub="status")  # K-ORC reconciles it again
    await story.turns(16)
    assert leaked["application_credential_secret"] not in [each.secret for each in story.keystone.rows.values()]
    assert story._token(await story.auth(ref))
    secrets = [auth.get("application_credential_secret") for auth in story.delivered.values()]
    assert secrets.count(leaked["application_credential_secret"]) == 1, "it was delivered again, with its new id"
