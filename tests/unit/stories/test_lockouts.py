"""The phases of a lockout, the gate, and the command. `test_cutoffs.py` tests the writes to the children."""

import asyncio
import io
import json
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.clients.errors import ClusterError
from activities.lockout.activity import Enforcer
from activities.lockout.passes import Passes
from tests.support.stories.story import ready
from tests.support.stories.tenants import roles_of, story_test
from tests.support.world import run
from worker.cli.doctor import lockouts as doctor
from worker.cli.errors import NotDone
from worker.cli.revoke import revoke
from workflows.api.controlplane import PAUSED
from workflows.api.kinds import CONTROL_PLANE, KORC_USER, LEASE
from workflows.api.lockout import LABELS, Lockout, LockoutPhase
from workflows.lockout.contract import LeaseRef
from workflows.registry import REGISTRY


async def command(story, namespace="team-a", **options):
    """Runs `revoke`, by default without waiting. Returns the exit code."""
    reach = SimpleNamespace(registry=REGISTRY, clusters=AsyncMock(return_value=story.world.clusters))
    given = {"cluster": "", "plane": None, "undo": False, "yes": True, "timeout": 0, "output": "text"}
    return await revoke.run(reach, namespace=namespace, **(given | options))


async def recorded(story):
    leases = (await story.admin.list(LEASE, story.plane, labels=LABELS))["items"]
    return Lockout.of(leases[0]) if leases else None


async def one_pass(story):
    lease = LeaseRef(namespace=story.plane, name=(await recorded(story)).name)
    await run(Enforcer(story.world.clusters, REGISTRY, Passes(story.world.steps)).enforce, lease)
    return await recorded(story)


async def settle(story):
    """Passes take turns with the orders and the controllers."""
    for _ in range(60):
        lockout = await one_pass(story)
        await story.turns(1, 4)
        if lockout.settled:
            return lockout.report
    raise AssertionError(lockout.report)


async def revoked(story):
    await command(story)
    report = await settle(story)
    assert all(each.done for each in report.accesses), report


async def undone(story):
    """The messages for what has not come back, by order."""
    await command(story, undo=True)
    return {each.order: each.message for each in (await settle(story)).accesses if not each.done}


async def reasons(story, ref):
    return {each["reason"] for type_, each in (await story.world.conditions(ref)).items() if type_ != "Ready"}


async def pause(story, ref):
    change = {"metadata": {"annotations": {PAUSED: "true"}}}
    await story.admin.patch(REGISTRY[ref.kind].resource, ref.namespace, ref.name, change)
    await story.turns(1)


async def logs_in(story, part):
    return bool(story._token(await story.auth(story.part("one", part))))


@story_test
async def test_lockout_refuses_existing_paused_and_new_orders_and_undo_serves_them_all(story):
    user = story.part("one", "user")
    await pause(story, user)
    await revoked(story)
    await story.is_placed("two")
    await story.turns(3)
    for ref in (*story.refs("one"), story.part("two", "user")):
        assert await reasons(story, ref) == {"AccessRevoked"}
    assert "two-user" not in story.keystone.names("User")
    assert not await logs_in(story, "user")
    assert (await one_pass(story)).phase is LockoutPhase.TAKEN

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
    assert "back       KeystoneUser two-user\n           It was not Ready before either. ServiceAccountColl" in printed


@story_test
async def test_lockout_covers_a_frozen_namespace_and_undo_reports_its_orders_as_unassigned(story):
    await story.admin.patch(
        CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [], "korc": {"serviceRegistrations": None}}}
    )
    await revoked(story)
    assert not await logs_in(story, "user")
    left = await undone(story)
    assert len(left) == 4
    assert all(message.startswith("NamespaceNotAssigned") for message in left.values())


@story_test
async def test_lockout_is_not_complete_while_a_step_of_an_order_may_still_run(story):
    role = story.part("one", "role")
    admitted_before = await story.world.inputs(role)
    await command(story)
    for _ in range(8):
        lockout = await one_pass(story)
        await story.others_act()
    assert {each.what for each in lockout.report.accesses if each.pending} == {"the order"}

    (step,) = REGISTRY[role.kind].steps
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
    assert restoring.phase is LockoutPhase.RESTORING

    await command(story)
    assert (await recorded(story)).closed
    await settle(story)
    assert not await logs_in(story, "user")
    assert await undone(story) == {}


@story_test
async def test_revoke_and_undo_restore_access_after_the_lockouts_lease_was_deleted(story, capsys):
    await revoked(story)
    lockout = await recorded(story)
    await story.admin.delete(LEASE, story.plane, lockout.name, lockout.uid)
    await story.turns(5)
    assert not await logs_in(story, "user")
    assert await command(story, undo=True) == 0
    assert "revoke it again and then undo that" in capsys.readouterr().out
    await revoked(story)
    assert await undone(story) == {}
    assert await logs_in(story, "credential")


@story_test
async def test_the_orders_of_a_locked_out_namespace_can_be_deleted(story):
    await revoked(story)
    await story.delete("one")
    await story.turns(20)
    assert [ref for ref in story.refs("one") if await story.world.find(ref)] == []
    assert "one-user" not in story.keystone.names("User")


@story_test
async def test_lockout_lease_forged_in_the_tenants_namespace_is_ignored(story):
    await command(story)
    lockout = await recorded(story)
    forged = lockout.model_copy(update={"undo": True}).lease()
    forged["metadata"]["namespace"] = story.tenant
    assert Lockout.of(await story.admin.create(LEASE, forged)) is None


@story_test
async def test_command_changes_nothing_after_a_typo_or_without_confirmation(story, monkeypatch, capsys):
    for options, message in (
        ({"namespace": "tema-a"}, "no plane assigns tema-a.*Did you mean team-a?"),
        (
            {"cluster": "edge-9"},
            "no plane assigns team-a@edge-9.*No plane names a cluster edge-9.*clusters: .*management",
        ),
        ({"plane": "pc"}, "there is no ControlPlane pc. The planes are openstack/cp"),
        ({"yes": False}, "no terminal"),
    ):
        with pytest.raises(NotDone, match=message):
            await command(story, **options)
    terminal = io.StringIO("\ny\n")
    terminal.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", terminal)
    with pytest.raises(NotDone, match="nothing was changed"):
        await command(story, yes=False)
    assert "- KeystoneUser one-user: disable its user" in capsys.readouterr().err
    assert await recorded(story) is None
    await command(story, yes=False)
    assert await recorded(story) is not None


@story_test
async def test_unresponsive_worker_and_a_failed_lockout_pass_are_reported(story, monkeypatch, capsys):
    await revoked(story)
    assert await command(story, timeout=20) == 1, "the report on the earlier request has counted"
    assert "no worker has answered" in capsys.readouterr().err

    async def list_without_users(kind, *args, **options):
        if kind == KORC_USER:
            raise ClusterError("listing users", 403, "Forbidden", "not allowed")
        return await allowed(kind, *args, **options)

    allowed = story.admin.list
    waiting = asyncio.create_task(command(story, timeout=20, output="json"))
    await asyncio.sleep(1)
    monkeypatch.setattr(story.admin, "list", list_without_users)
    await one_pass(story)
    assert await waiting == 1
    assert "not allowed" in json.loads(capsys.readouterr().out)["lockouts"][0]["trouble"]
    (check,) = await doctor.checks(story.admin)
    assert "is not complete" in check.text
