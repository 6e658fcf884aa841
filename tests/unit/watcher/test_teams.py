"""An order that waits for other orders is signalled at once only when it can go on."""

from __future__ import annotations

import pytest

from tests.support.watcher.objects import order
from tests.unit.watcher.test_handler import DELETING, House
from workflows.api import kinds
from workflows.reconcile.order import finalizer

PAIR = {"userRef": {"name": "user"}, "projectRef": {"name": "project"}}
ORDERS = {
    "project": (kinds.KEYSTONE_PROJECT, {}),
    "user": (kinds.KEYSTONE_USER, {}),
    "role": (kinds.KEYSTONE_ROLE_ASSIGNMENT, PAIR),
    "other-role": (kinds.KEYSTONE_ROLE_ASSIGNMENT, PAIR),
    "credential": (kinds.KEYSTONE_APPLICATION_CREDENTIAL, PAIR),
}
TEAM = ("project", "user", "role", "credential")


class Team(House):
    def __init__(self):
        super().__init__()
        for kind, _ in ORDERS.values():
            self.handler(kind).listed([])

    def event(self, name, *reasons, deleting=False, type_="MODIFIED", spec=None):
        """Returns the other orders that are signalled at once. The reason `Fine` stands for a True condition."""
        kind, declared = ORDERS[name]
        meta = {"deletionTimestamp": DELETING, "finalizers": [finalizer(kind.kind)]} if deleting else {}
        body = order(name, **meta)
        body["spec"] |= spec or declared
        conditions = [{"type": each, "status": str(each == "Fine"), "reason": each} for each in reasons]
        self.put_off.clear()
        self.handler(kind).on_event(type_, {**body, "status": {"conditions": conditions}})
        return {each.name for each in self.changed()} - {name}


@pytest.fixture
def applied():
    team = Team()
    for name in TEAM:
        assert team.event(name) == set()
    for name in ("role", "credential"):
        assert team.event(name, "WaitingForUser") == set()
    return team


@pytest.fixture
def served(applied):
    for name in TEAM:
        applied.event(name, "Fine")
    return applied


def test_each_order_is_signalled_when_its_last_reference_is_ready(applied):
    assert applied.event("project", "Fine") == set()
    assert {each.name for each in applied.put_off} == {"role", "credential"}
    assert applied.event("user", "Fine") == {"role"}
    assert applied.event("role", "Fine") == {"credential"}


def test_a_reference_that_fails_or_vanishes_is_signalled_at_once(applied):
    assert applied.event("project", "ProjectCollision") == {"role", "credential"}
    assert applied.event("project", type_="DELETED") == {"role", "credential"}


def test_two_roles_do_not_wait_for_each_other(applied):
    applied.event("other-role", "WaitingForUser")
    applied.event("project", "Fine")
    assert applied.event("user", "Fine") == {"role", "other-role"}


def test_a_role_does_not_wait_for_a_user_whose_delivery_waits_for_that_role(applied):
    applied.event("project", "Fine")
    scoped = {"secret": {"projectRef": {"name": "project"}}}
    assert applied.event("user", "Fine", "NoRoleOnProject", spec=scoped) == {"role"}


@pytest.mark.parametrize("reason", ["Fine", "WaitingForCredential"])
def test_an_order_that_uses_its_users_password_gets_every_change_at_once(served, reason):
    served.event("credential", reason)
    served.event("other-role")
    assert "credential" in served.event("user", "Fine", "Rotated")


def test_a_deleted_order_is_signalled_when_its_last_holder_is_gone(served):
    for name in TEAM:
        served.event(name, "Fine", deleting=True)
    for name in ("project", "user", "role"):
        assert served.event(name, "ReferencedByApplicationCredentials", deleting=True) == set()
    assert served.event("credential", type_="DELETED") == {"role"}
    assert served.event("role", type_="DELETED") == {"user", "project"}


def test_a_held_role_is_signalled_when_another_role_may_replace_it(served):
    served.event("role", "ReferencedByApplicationCredentials", deleting=True)
    assert "role" in served.event("other-role", "Fine")
