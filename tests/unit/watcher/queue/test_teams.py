"""When the orders of a team are signalled: the event handlers and the work queue together, on a virtual clock."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from activities.api.kubernetes import kinds
from activities.api.orders.identity import finalizer
from activities.api.orders.requests import RESYNC_REQUESTED, ROTATE_NOW
from tests.support import clock
from tests.support.watcher.handlers import DELETING, House
from tests.support.watcher.objects import Recorder, order
from watcher.periodic.overdue import signal_blocked
from watcher.queue.workqueue import WorkQueue

PROJECT = {"projectRef": {"name": "project"}}
PAIR = {"userRef": {"name": "user"}, **PROJECT}
ORDERS = {
    "project": (kinds.KEYSTONE_PROJECT, {}),
    "user": (kinds.KEYSTONE_USER, {"secret": PROJECT}),
    "role": (kinds.KEYSTONE_ROLE_ASSIGNMENT, {**PAIR, "role": "member"}),
    "other-role": (kinds.KEYSTONE_ROLE_ASSIGNMENT, {**PAIR, "role": "reader"}),
    "group-role": (kinds.KEYSTONE_ROLE_ASSIGNMENT, {**PROJECT, "group": {"name": "people"}, "role": "reader"}),
    "credential": (kinds.KEYSTONE_APPLICATION_CREDENTIAL, PAIR),
}
TEAM = ("project", "user", "role", "credential")


class Team(House):
    """Its user's login names the project, so that the user and its role refer to each other."""

    def __init__(self):
        super().__init__()
        self._signaller = Recorder()
        self._bodies = {}
        self.queue = WorkQueue(self._signaller, self.index)
        self._enqueue = self.queue.enqueue
        for kind, _ in ORDERS.values():
            self.handler(kind).on_list_page([])

    def create(self, *names):
        for name in names:
            kind, spec = ORDERS[name]
            self._bodies[name] = order(name, finalizers=[finalizer(kind.kind)])
            self._bodies[name]["spec"] |= spec
            self._send(name, "ADDED")

    def report(self, name, *reasons):
        """The reason `Fine` stands for a True condition."""
        body = self._bodies[name]
        ready = {"type": "Ready", "status": str(reasons == ("Fine",))}
        conditions = [{"type": reason, "status": str(reason == "Fine"), "reason": reason} for reason in reasons]
        status = body.setdefault("status", {})
        status["conditions"] = [*conditions, {**ready, "observedGeneration": body["metadata"]["generation"]}]
        if "Fine" in reasons:
            status["roleID"] = "granted"
        self._send(name)

    def edit(self, name, **metadata):
        self._bodies[name]["metadata"] |= metadata
        self._send(name)

    def delete(self, *names):
        for name in names:
            self.edit(name, deletionTimestamp=DELETING, generation=2)

    def vanish(self, name):
        self._send(name, "DELETED")

    async def serve(self, *names):
        self.create(*names)
        for name in names:
            self.report(name, "Fine")
        await self.within(5)

    async def within(self, seconds):
        """The orders that are signalled in the next seconds."""
        self._signaller.signals.clear()
        await asyncio.sleep(seconds)
        return {ref.name for ref in self._signaller.signalled}

    async def during_batch(self, namespace="team-a", **metadata):
        """The team's orders that are signalled while ten other users are written, one in each second."""
        signalled = set()
        for number in range(10):
            body = order(f"other-{number}", namespace, finalizers=[finalizer("KeystoneUser")], **metadata)
            self.handler(kinds.KEYSTONE_USER).on_event("MODIFIED", body)
            signalled |= await self.within(1)
        return signalled & set(TEAM)

    async def delete_other_users(self, count, type_="MODIFIED"):
        for number in range(count):
            body = order(
                f"other-{number}", "team-b", finalizers=[finalizer("KeystoneUser")], deletionTimestamp=DELETING
            )
            self.handler(kinds.KEYSTONE_USER).on_event(type_, body)
        await self.within(5)

    async def start_many_other_users(self):
        for number in range(9):
            self.handler(kinds.KEYSTONE_USER).on_event("ADDED", order(f"new-{number}", "team-b"))
        await self.within(5)

    async def at_once(self):
        return await self.within(0.3)

    def _send(self, name, type_="MODIFIED"):
        self.handler(ORDERS[name][0]).on_event(type_, self._bodies[name])


@pytest.fixture
@asynccontextmanager
async def team():
    team = Team()
    running = asyncio.ensure_future(team.queue.run())
    yield team
    running.cancel()
    await asyncio.wait([running])
    assert running.cancelled()


@pytest.mark.parametrize("names", [TEAM, TEAM[::-1]])
@clock.virtual
async def test_few_new_orders_start_together_and_get_another_signal_only_after_a_report(team, names):
    team.create(*names)
    assert await team.at_once() == set(TEAM)
    team.report("project", "Fine")
    team.report("user", "Fine")
    assert not await team.within(10) & {"role", "credential"}
    team.report("role", "WaitingForUser")
    assert await team.at_once() >= {"role"}


@pytest.mark.parametrize("names", [TEAM, TEAM[::-1]])
@clock.virtual
async def test_new_order_of_a_batch_is_signalled_when_the_orders_that_it_needs_are_usable(team, names):
    await team.start_many_other_users()
    signalled = set()
    for name in names:
        team.create(name)
        signalled |= await team.at_once()
    assert signalled == {"project", "user"}
    team.report("project", "Fine")
    assert await team.within(30) == {"user"}
    team.report("user", "Fine", "NoRoleOnProject")
    assert await team.at_once() == {"role"}
    team.report("role", "Fine")
    assert await team.at_once() == {"credential", "user"}


@clock.virtual
async def test_every_order_is_signalled_after_ten_minutes_and_its_wait_is_no_fault_of_temporal(team):
    await team.start_many_other_users()
    team.create(*TEAM)
    assert await team.within(599) == {"project", "user"}
    assert team.queue.oldest == 0
    team.report("user", "WaitingForServiceAccounts")
    assert await team.within(1.1) == {"role", "credential"}


@pytest.mark.parametrize("reason", ["Paused", "UserCollision", None])
@clock.virtual
async def test_orders_of_a_failed_or_missing_user_are_signalled_after_two_seconds(team, reason):
    await team.start_many_other_users()
    team.create(*TEAM)
    await team.within(10)
    if reason:
        team.report("user", reason)
    else:
        team.vanish("user")
    assert not await team.within(1.9) & {"role", "credential"}
    assert await team.at_once() == {"role", "credential"}


@clock.virtual
async def test_roles_do_not_wait_for_each_other_and_a_groups_role_needs_no_user(team):
    await team.serve("project", "user")
    team.create("role", "other-role", "group-role")
    assert await team.at_once() >= {"role", "other-role", "group-role"}


@pytest.mark.parametrize("reason", ["Fine", "WaitingForCredential"])
@clock.virtual
async def test_order_that_uses_its_users_password_gets_every_change_at_once(team, reason):
    await team.serve(*TEAM)
    team.report("credential", reason)
    team.create("other-role")
    await team.within(5)
    team.report("user", "Fine", "Rotated")
    assert "credential" in await team.at_once()


@clock.virtual
async def test_teardowns_of_a_ready_team_start_together_and_get_another_signal_only_after_a_report(team):
    await team.serve(*TEAM)
    await team.delete_other_users(9)
    await team.delete_other_users(5, "DELETED")
    team.delete("user", "project", "role")
    assert await team.at_once() == set()
    team.delete("credential")
    assert await team.within(0.01) == set(TEAM)
    team.vanish("credential")
    assert await team.within(7) == {"credential"}
    team.report("role", "ReferencedByApplicationCredentials")
    assert await team.at_once() == {"role"}


@pytest.mark.parametrize("cause", ["many deletions", "not Ready"])
@clock.virtual
async def test_deleted_order_is_signalled_when_its_last_holder_is_gone(team, cause):
    await team.serve(*TEAM)
    if cause == "many deletions":
        await team.delete_other_users(9)
    else:
        team.report("role", "Fine", "Drifted")
        team.report("credential", "Fine", "BackupNotSynced")
        await team.within(5)
    for name in ("user", "project", "role"):
        team.delete(name)
        assert await team.at_once() == set()
    team.delete("credential")
    assert await team.within(0.01) == {"credential"}
    assert await team.within(30) == set()
    team.vanish("credential")
    assert await team.within(0.9) == {"role"}
    assert await team.at_once() == {"credential"}, "in case its run has not ended by itself"
    team.vanish("role")
    assert await team.at_once() == {"user", "project"}


@clock.virtual
async def test_deleted_order_whose_holders_stay_is_signalled_after_two_seconds_with_them(team):
    await team.serve(*TEAM)
    team.delete("user")
    assert await team.within(2.1) == {"user", "role", "credential"}


@pytest.mark.parametrize("obstacle", ["its teardown", "a foreign finalizer"])
@clock.virtual
async def test_deleted_orders_are_signalled_soon_after_their_holder_gets_stuck(team, obstacle):
    await team.serve(*TEAM)
    await team.delete_other_users(9)
    team.delete(*TEAM)
    await team.within(10)
    if obstacle == "its teardown":
        team.report("credential", "Paused")
    else:
        team.edit("credential", finalizers=["example.com/hold"])
    assert await team.within(2.1) == {"project", "user", "role"}


@clock.virtual
async def test_role_is_removed_at_once_unless_it_is_sure_to_be_held(team):
    await team.serve("project", "user")
    team.create("role", "credential")
    await team.within(5)
    team.delete("role")  # its status has no id, but Keystone may have the role
    assert "role" in await team.at_once()
    await team.serve("other-role")
    team.delete("other-role")
    assert "other-role" in await team.at_once()


@clock.virtual
async def test_roles_of_a_deleted_team_wait_for_the_deletion_of_its_credential(team):
    await team.serve(*TEAM, "other-role")
    team.delete("project", "user", "role", "other-role")
    assert await team.at_once() == set()


@clock.virtual
async def test_deleted_order_does_not_wait_for_an_order_that_was_applied_after_it(team):
    await team.serve("project", "user", "role")
    team.delete("project", "user", "role")
    team.create("credential")
    team.edit("credential", creationTimestamp=DELETING)
    assert "role" in await team.at_once()


@clock.virtual
async def test_held_role_is_signalled_when_another_role_may_replace_it(team):
    await team.serve(*TEAM)
    team.delete("role")
    team.report("role", "ReferencedByApplicationCredentials")
    await team.within(5)
    team.create("other-role")
    assert "role" in await team.at_once()


@pytest.mark.parametrize("annotation", [RESYNC_REQUESTED, ROTATE_NOW])
@pytest.mark.parametrize("deleted", [None, ("user",), TEAM])
@clock.virtual
async def test_request_of_a_person_never_waits(team, annotation, deleted):
    if deleted:
        await team.serve(*TEAM)
        await team.delete_other_users(9)
        team.delete(*deleted)
    else:
        await team.start_many_other_users()
        team.create(*TEAM)
    assert "role" not in await team.at_once()
    team.edit("role", annotations={annotation: "now"})
    assert await team.at_once() == {"role"}


@clock.virtual
async def test_later_event_does_not_put_off_the_request_of_a_person(team):
    team.create(*TEAM)
    await team.at_once()
    team.edit("role", annotations={RESYNC_REQUESTED: "now"})
    team.report("project", "Fine")
    assert "role" in await team.at_once()


@clock.virtual
async def test_signal_of_a_revocation_or_a_plane_never_waits(team):
    team.create(*TEAM)
    await team.within(5)
    team.queue.enqueue(team.index)
    assert await team.at_once() == set(TEAM)


@clock.virtual
async def test_new_role_waits_for_its_missing_user_until_a_long_apply_has_ended(team):
    await team.serve("project")
    team.create("role")
    assert await team.during_batch() == set()
    assert await team.within(4) == {"role"}


@clock.virtual
async def test_deleted_project_waits_for_its_holders_until_a_long_deletion_has_ended(team):
    await team.serve(*TEAM)
    await team.during_batch()
    team.delete("project")
    assert await team.during_batch(deletionTimestamp=DELETING) == {"user"}, "whose login names the project"
    assert await team.within(4) == {"project", "role", "credential"}


@clock.virtual
async def test_batch_delays_neither_another_namespace_nor_the_report_of_a_failed_user(team):
    team.create("credential")
    assert await team.during_batch("team-b") == {"credential"}
    team.create("user", "role")
    team.report("user", "UserCollision")
    assert "role" in await team.during_batch()


@clock.virtual
async def test_deleted_order_that_stays_without_children_signals_the_orders_that_it_blocks_once(team):
    await team.serve(*TEAM)
    prefix = "c5c3.io/keystoneapplicationcredential"
    labels = {f"{prefix}-name": "credential", f"{prefix}-namespace": "team-a", f"{prefix}-cluster": ""}
    child = {"metadata": {"name": "credential-v1", "namespace": "openstack", "uid": "c", "labels": labels}}
    children = team.handler(kinds.KORC_APPLICATION_CREDENTIAL)
    children.on_list_page([child])
    team.delete(*TEAM)
    for name in TEAM:
        team.report(name, "Deleting")
    signalled = []
    scanning = asyncio.ensure_future(signal_blocked(team.index, signalled.append))
    await asyncio.sleep(65)
    # This role has no child either.
    assert [{ref.name for ref in refs} for refs in signalled] == [{"user", "project"}]

    children.on_event("DELETED", child)
    await asyncio.sleep(10)
    assert len(signalled) == 1, "a normal teardown ends within this time"
    await asyncio.sleep(600)
    assert [{ref.name for ref in refs} for refs in signalled[1:]] == [{"user", "project", "role"}]
    scanning.cancel()
