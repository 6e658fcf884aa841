"""The phases of `revoke`, the gate, and the command. `test_cutoffs.py` tests the writes to the children."""

import asyncio
import io
import json
from datetime import UTC, datetime

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT, KORC_USER, LEASE
from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import REPORT, RevokePhase, RevokeReport, RevokeRequest
from activities.clients.errors import ClusterError
from activities.engine.steps import steps_of
from activities.keystone.children.adoption import is_order_tag
from activities.revoke.decide import RESTORED_SECONDS
from tests.support.command_line import given_options
from tests.support.registry import REGISTRY
from tests.support.stories.revoke_command import command, followed, one_pass, recorded, revoked, settle, undone
from tests.support.stories.story import ready
from tests.support.stories.tenants import roles_of, story_test
from tests.support.tenants import prefix
from tests.support.world import run
from worker.cli.doctor import orders as doctor
from worker.cli.output.errors import CommandError


async def reasons(story, ref):
    return {each["reason"] for type_, each in (await story.world.conditions(ref)).items() if type_ != "Ready"}


async def pause(story, ref):
    change = {"metadata": {"annotations": {PAUSED: "true"}}}
    await story.admin.patch(REGISTRY[ref.kind].resource, ref.namespace, ref.name, change)
    await story.turns(1)


async def logs_in(story, part):
    return bool(story._token(await story.auth(story.part("one", part))))


@story_test
async def test_revoke_refuses_existing_paused_and_new_orders_and_undo_serves_them_all(story):
    user = story.part("one", "user")
    await pause(story, user)
    await revoked(story)
    await story.is_placed("two")
    await story.turns(3)
    for ref in (*story.refs("one"), story.part("two", "user")):
        assert await reasons(story, ref) == {"AccessRevoked"}
    assert "two-user" not in story.keystone.names("User")
    assert not await logs_in(story, "user")
    assert (await one_pass(story)).phase is RevokePhase.TAKEN

    assert await undone(story) == {}
    assert await logs_in(story, "user")
    assert await logs_in(story, "credential")
    assert ready(await story.world.live(story.part("two", "user")))
    assert (await story.world.reconcile(user)).order.paused
    await asyncio.sleep(60)
    assert await one_pass(story) is None


@pytest.mark.parametrize("edited", ["before", "during"])
@story_test
async def test_an_undo_does_not_carry_out_an_edit_that_a_pause_holds_back(story, edited):
    account = {"project": {"name": "billing", "create": True}, "roles": ["member"]}
    await story.order(story.service, account=account)
    await story.turns(15)
    await pause(story, story.service)
    if edited == "during":
        await revoked(story)
    await story.edit(story.service, account={**account, "roles": ["member", "admin"]})
    await story.turns(1)
    if edited == "before":
        await revoked(story)
    (message,) = (await undone(story)).values()
    assert f"c5c3-orders unpause {story.service.workflow_id}" in message
    assert roles_of(story, "billing") == []
    assert await logs_in(story, "user")


@story_test
async def test_an_undo_does_not_wait_for_an_order_that_was_not_ready_before(story, capsys, monkeypatch):
    story.keystone.add("User", "two-user")
    await story.order(story.part("two", "user"))
    await story.turns(5)
    await revoked(story)
    assert await undone(story) == {}
    assert await logs_in(story, "credential")

    monkeypatch.setenv("COLUMNS", "40")
    assert await command(story, undo=True) == 0
    printed = capsys.readouterr().out
    remark = "The order was not Ready before access was revoked either. ServiceAccountColl"
    assert f"restored      KeystoneUser two-user\n              {remark}" in printed


@story_test
async def test_revoke_covers_a_frozen_namespace_and_undo_reports_its_orders_as_unassigned(story):
    await story.admin.patch(
        CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [], "korc": {"serviceRegistrations": None}}}
    )
    await revoked(story)
    assert not await logs_in(story, "user")
    left = await undone(story)
    assert len(left) == 4
    assert all(message.startswith("NamespaceNotAssigned") for message in left.values())


@story_test
async def test_revoke_is_not_complete_while_a_step_of_an_order_may_still_run(story):
    role = story.part("one", "role")
    admitted_before = await story.world.inputs(role)
    await command(story)
    for _ in range(8):
        revoke_request = await one_pass(story)
        await story.others_act()
    assert {each.what for each in revoke_request.report.accesses if each.pending} == {"the order"}

    (step,) = steps_of(REGISTRY[role.kind])
    await run(story.world.steps.activities[step.name], admitted_before)
    await settle(story)
    assert story.keystone.names("RoleAssignment") == []


@story_test
async def test_revoke_during_an_undo_locks_the_namespace_out_again_and_ends_the_new_credentials(story):
    await revoked(story)
    await command(story, undo=True)
    while not await logs_in(story, "user"):
        await one_pass(story)
        await story.turns(1, 4)
    restoring = await recorded(story)
    await command(story, undo=True)
    assert await recorded(story) == restoring
    assert restoring.phase is RevokePhase.RESTORING

    await command(story)
    assert (await recorded(story)).is_closed
    await settle(story)
    assert not await logs_in(story, "user")
    assert await undone(story) == {}


@story_test
async def test_revoke_and_undo_restore_access_after_revokes_lease_was_deleted(story, capsys):
    await revoked(story)
    revoke_request = await recorded(story)
    await story.admin.delete(LEASE, story.plane, revoke_request.name, revoke_request.uid)
    await story.turns(5)
    assert not await logs_in(story, "user")
    assert await command(story, undo=True) == 0
    assert "revoke the namespace again and then use --undo" in capsys.readouterr().out
    await revoked(story)
    assert await undone(story) == {}
    assert await logs_in(story, "credential")


@story_test
async def test_the_orders_of_a_revoked_namespace_can_be_deleted(story):
    await revoked(story)
    await story.delete("one")
    await story.turns(20)
    assert [ref for ref in story.refs("one") if await story.world.find(ref)] == []
    assert "one-user" not in story.keystone.names("User")


@story_test
async def test_revoke_lease_forged_in_the_tenants_namespace_is_ignored(story):
    await command(story)
    revoke_request = await recorded(story)
    forged = revoke_request.model_copy(update={"undo": True}).lease()
    forged["metadata"]["namespace"] = story.tenant
    assert RevokeRequest.from_lease(await story.admin.create(LEASE, forged)) is None


@story_test
async def test_invented_revoke_in_a_namespace_without_a_plane_counts_only_if_it_is_named(story, capsys):
    now = datetime.now(UTC)
    invented = RevokeRequest(plane_namespace=story.tenant, namespace="team-a", since=now, requested=now).lease()
    invented["metadata"]["annotations"][REPORT] = RevokeReport(requested=now, phase=RevokePhase.TAKEN, entered=now).text
    lease = await story.admin.create(LEASE, invented)
    assert await doctor.check_revoke_requests(story.admin) == []
    assert await followed(story) == 0
    assert await story.admin.get(LEASE, story.tenant, lease["metadata"]["name"]) == lease

    assert await command(story, plane=f"{story.tenant}/cp", timeout=600) == 1
    assert "this namespace has no ControlPlane. The request is recorded" in capsys.readouterr().err


@story_test
async def test_request_that_is_refused_for_one_plane_does_not_stop_the_others(story, monkeypatch, capsys):
    plane = await story.admin.get(CONTROL_PLANE, story.plane, "cp")
    await story.admin.create(CONTROL_PLANE, {"metadata": {"namespace": "a-cloud", "name": "cp"}, "spec": plane["spec"]})
    create = story.admin.create

    async def refusing(kind, body):
        if body["metadata"]["namespace"] == "a-cloud":
            raise ClusterError("creating a Lease", 403, "Forbidden", "not allowed")
        return await create(kind, body)

    monkeypatch.setattr(story.admin, "create", refusing)
    assert await followed(story) == 1
    assert not await logs_in(story, "user")
    printed = capsys.readouterr()
    assert "error: a-cloud: the request could not be recorded" in printed.err
    assert "Access for team-a to the ControlPlanes in a-cloud may not have been revoked." in printed.out


@story_test
async def test_revoke_exits_with_1_if_an_access_cannot_be_ended(story, capsys):
    admin = {"korc": {"adminCredential": {"userName": "one-user"}}}
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"spec": admin})
    assert await followed(story) == 1
    assert await logs_in(story, "user")
    printed = capsys.readouterr().out
    assert "not revoked   KeystoneUser one-user: user one-user" in printed
    assert "Revoked all access provisioned for namespace team-a, except as listed above." in printed


@story_test
async def test_undo_keeps_its_lease_while_the_plane_is_missing(story):
    await revoked(story)
    await command(story, undo=True)
    plane = await story.admin.get(CONTROL_PLANE, story.plane, "cp")
    await story.admin.delete(CONTROL_PLANE, story.plane, "cp", plane["metadata"]["uid"])
    await one_pass(story)
    await asyncio.sleep(120)
    revoke_request = await one_pass(story)
    assert revoke_request.is_closed
    assert "has no ControlPlane" in revoke_request.report.trouble


@story_test
async def test_undo_does_not_wait_for_the_orders_of_a_user_that_it_leaves_disabled(story):
    await story.user_is_disabled()
    await revoked(story)
    began = datetime.now(UTC)
    left = await undone(story)
    assert left.keys() == {f"{ref.kind} {ref.name}" for ref in story.refs("one")} - {"KeystoneProject one-project"}
    assert (datetime.now(UTC) - began).total_seconds() < RESTORED_SECONDS


@story_test
async def test_undo_reports_a_role_that_the_plane_no_longer_allows_as_not_back(story):
    entry = {"namespace": story.tenant, "allowedRoles": ["reader"]}
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [entry]}})
    await story.turns(3)
    await revoked(story)
    assert (await undone(story))["KeystoneRoleAssignment one-role"].startswith("RoleNotAllowed")


@story_test
async def test_revoked_user_keeps_its_description(story):
    user = story.keystone.rows[story.keystone.id_of("User", "one-user")]
    user.fields["description"] = "Ask Ann"
    assert await followed(story) == 0
    assert (user.fields["enabled"], user.fields["description"]) == (False, "Ask Ann")

    user.fields["description"] = "Incident 7"
    assert await undone(story) == {}
    await one_pass(story)
    assert (user.fields["enabled"], user.fields["description"]) == (True, "Incident 7")


def project_row(story, name="one-project"):
    return story.keystone.rows[story.keystone.id_of("Project", name)].fields


@story_test
async def test_projects_are_disabled_on_request_and_keep_their_tags_and_description(story):
    def project():
        row = project_row(story)
        return row["enabled"], sorted(tag for tag in row["tags"] if not is_order_tag(tag)), row.get("description") or ""

    project_row(story).update(tags=["gold"], description="By hand")
    assert await followed(story) == 0
    assert project() == (True, ["gold"], "By hand")
    assert await followed(story, disable_projects=True) == 0
    assert project() == (False, ["gold"], "By hand")

    project_row(story).update(enabled=True, tags=["gold", "incident"])
    assert await followed(story) == 0
    assert project() == (False, ["gold", "incident"], "By hand")

    project_row(story).update(tags=["checked"], description="")
    assert await undone(story) == {}
    assert project() == (True, ["c5c3-namespace=team-a", "checked"], "")
    assert await logs_in(story, "credential")

    await one_pass(story)
    assert await followed(story) == 0
    assert project() == (True, ["c5c3-namespace=team-a", "checked"], "")


@story_test
async def test_undo_leaves_a_project_disabled_that_an_administrator_had_disabled(story):
    project_row(story)["enabled"] = False
    assert await followed(story, disable_projects=True) == 0
    assert "KeystoneProject one-project" in await undone(story)
    assert not project_row(story)["enabled"]


@story_test
async def test_undo_names_a_disabled_project_whose_order_was_deleted(story):
    project_id = story.keystone.id_of("Project", "one-project")
    assert await followed(story, disable_projects=True) == 0
    await story.delete("one")
    await story.turns(20)
    assert await followed(story, disable_projects=True) == 0
    assert f"openstack project set --enable {project_id}" in (await undone(story))["KeystoneProject one-project"]


@story_test
async def test_command_names_imported_projects_and_the_other_namespaces_that_it_locks_out(story, capsys):
    story.keystone.add("Project", "shared")
    await story.order(story.service, account={"project": {"name": "shared"}, "roles": ["member"]})
    await story.turns(20)
    guest = story.part("one", "project").model_copy(update={"namespace": "team-b"})
    imported = await story.admin.get(KORC_PROJECT, story.plane, f"{prefix(story.service)}project")
    spec = {**imported["spec"], "import": {"id": story.keystone.id_of("Project", "one-project")}}
    labels = REGISTRY[guest.kind].marks(guest, "").labels
    meta = {"namespace": story.plane, "name": f"{prefix(guest)}project", "labels": labels}
    await story.admin.create(KORC_PROJECT, {"metadata": meta, "spec": spec})
    await story.others_act()

    assert await followed(story, disable_projects=True) == 0
    assert project_row(story, "shared").get("enabled", True)
    printed = capsys.readouterr()
    assert "warning: disabling project one-project also locks out the orders of team-b" in printed.err
    assert "is not disabled, because KeystoneService billing did not create it" in printed.out


def without_projects(cutoffs, orders):
    return [(cutoff, order) for cutoff in cutoffs for order in orders if cutoff.child != KORC_PROJECT]


@story_test
async def test_command_fails_if_the_worker_does_not_know_the_option_for_projects(story, monkeypatch, capsys):
    monkeypatch.setattr("activities.revoke.steps.product", without_projects)
    assert await followed(story, disable_projects=True) == 1
    assert "not revoked   KeystoneProject one-project: project one-project" in capsys.readouterr().out


@story_test
async def test_command_changes_nothing_after_a_typo_or_without_confirmation(story, monkeypatch, capsys):
    for options, message in (
        ({"namespace": "tema-a"}, "no ControlPlane has an assignment .* for tema-a.*Did you mean team-a?"),
        (
            {"cluster": "edge-9"},
            "no ControlPlane has an assignment .* for team-a@edge-9"
            ".*No ControlPlane refers to cluster edge-9.*clusters: .*management",
        ),
        ({"plane": "pc"}, "there is no ControlPlane pc. Available ControlPlanes: openstack/cp"),
        ({"yes": False}, "requires a terminal"),
    ):
        with pytest.raises(CommandError, match=message):
            await command(story, **options)
    terminal = io.StringIO("\ny\n")
    terminal.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", terminal)
    with pytest.raises(CommandError, match="nothing was changed"):
        await command(story, yes=False)
    assert "- KeystoneUser one-user: disable its user" in capsys.readouterr().err
    assert await recorded(story) is None
    await command(story, yes=False)
    assert await recorded(story) is not None


@story_test
async def test_unresponsive_worker_and_a_failed_revoke_pass_are_reported(story, monkeypatch, capsys):
    await revoked(story)
    assert await command(story, timeout=20) == 1, "the report on the earlier request has counted"
    assert "no worker has responded" in capsys.readouterr().err

    async def list_without_claims(kind, *args, **options):
        if kind == LEASE and "c5c3.io/keystoneuser-namespace" in options["labels"]:
            raise ClusterError("listing leases", 403, "Forbidden", "not allowed")
        return await allowed(kind, *args, **options)

    allowed = story.admin.list
    waiting = asyncio.create_task(command(story, timeout=20, output="json"))
    await asyncio.sleep(1)
    with monkeypatch.context() as patch:
        patch.setattr(story.admin, "list", list_without_claims)
        await one_pass(story)
    assert await waiting == 1
    assert "not allowed" in json.loads(capsys.readouterr().out)["lockouts"][0]["trouble"]
    (check,) = await doctor.check_revoke_requests(story.admin)
    assert "is not complete" in check.text


@story_test
async def test_doctor_reports_access_as_revoked_only_after_the_first_pass(story, monkeypatch):
    during_the_pass = []

    async def list_and_run_doctor(kind, *args, **options):
        if kind == KORC_USER and not during_the_pass:
            during_the_pass.extend(await doctor.check_revoke_requests(story.admin))
        return await list_objects(kind, *args, **options)

    list_objects = story.admin.list
    await command(story)
    monkeypatch.setattr(story.admin, "list", list_and_run_doctor)
    await one_pass(story)
    (check,) = during_the_pass
    assert "but is not complete: the worker has started" in check.text
    assert check.remedy.endswith("c5c3-orders revoke team-a --plane openstack/cp")

    await revoked(story)
    (check,) = await doctor.check_revoke_requests(story.admin)
    assert check.text.endswith("the provisioned access is revoked")


@story_test
async def test_suggested_undo_reaches_the_same_cluster(story, capsys):
    with given_options("--context=prod eu"):
        await command(story)
    assert capsys.readouterr().out.endswith("c5c3-orders '--context=prod eu' revoke team-a --undo\n")


@story_test
async def test_doctor_accepts_the_revocation_of_a_namespace_that_is_no_longer_assigned(story):
    await revoked(story)
    (check,) = await doctor.check_revoke_requests(story.admin)
    assert "--undo" in check.remedy
    await story.edit_plane(namespaceAssignments=[], korc={"serviceRegistrations": None})
    (check,) = await doctor.check_revoke_requests(story.admin)
    assert (check.state.value, check.remedy) == ("ok", "")
