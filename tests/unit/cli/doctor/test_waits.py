"""The doctor's warnings about orders that wait for Keystone or for a rotation, and the exit code of `rotate`."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.api.orders.requests import ROTATE
from activities.api.temporal.replies import Rotated
from tests.support.registry import REGISTRY
from worker.cli.act.rotate import RotationResult, exit_code
from worker.cli.cluster.orders import Order, missed_turn, order_of
from worker.cli.doctor import orders as waits

FROZEN = (
    "some orders are frozen, because their ControlPlane does not allow them."
    " Nothing is created, rotated or repaired for:"
)
REFUSED = 'Get "https://keystone/v3/users/1": dial tcp 10.0.0.1:5000: connect: connection refused'


def warnings(*, declared=1, request="", reason="WaitingForUser", message=""):
    condition = {"type": "UserReady", "status": "False", "reason": reason, "message": message}
    raw = {"spec": {"passwordGeneration": declared}, "status": {"passwordGeneration": 1, "conditions": [condition]}}
    order = Order(
        kind="KeystoneUser", cluster="management", namespace="team-a", name="analyst", ready=False, reason=reason,
        message=message, control_plane="openstack/cp", uid="uid", annotations={ROTATE: request}, raw=raw,
        reasons=(reason,),
    )  # fmt: skip
    return " ".join(check.text for check in waits.check_waits([order], REGISTRY))


@pytest.mark.parametrize(
    ("state", "warning"),
    [
        ({}, ""),
        ({"request": "another-uid/1"}, ""),
        ({"request": "uid/1"}, "a requested rotation has not replaced the credential of"),
        ({"declared": 2}, "a requested rotation has not replaced the credential of"),
        ({"message": REFUSED}, "Keystone is not responding to K-ORC's requests for"),
        ({"message": "but got 503 instead"}, "Keystone is not responding to K-ORC's requests for"),
        ({"message": "but got 400 instead"}, ""),
        ({"reason": "NamespaceNotAssigned"}, FROZEN),
        ({"reason": "AccessRevoked"}, ""),
    ],
)
def test_doctor_warns_about_orders_that_wait_for_keystone_or_a_rotation(state, warning):
    assert warnings(**state) == (f"{warning} KeystoneUser:team-a/analyst" if warning else "")


def test_existing_project_that_is_not_allowed_is_reported_as_frozen():
    condition = {"type": "ProjectReady", "status": "False", "reason": "ProjectNotAllowed"}
    raw = {"metadata": {"name": "old", "namespace": "shop"}, "spec": {}, "status": {"conditions": [condition]}}
    order = order_of(REGISTRY.resources["KeystoneProject"], "management", raw)
    assert [check.text for check in waits.check_waits([order], REGISTRY)] == [f"{FROZEN} KeystoneProject:shop/old"]


def test_failed_step_is_reported_with_its_own_cause_and_not_blamed_on_keystone():
    warning = warnings(message=REFUSED, reason="UserError")
    assert warning.startswith("these orders are failing")
    assert warning.endswith(f"KeystoneUser:team-a/analyst. The first one reports UserError: {REFUSED}")


@pytest.mark.parametrize(
    ("reason", "minutes", "is_reported"),
    [
        ("OpenBaoError", 0, True),
        ("WaitingForCredentials", 1, False),
        ("WaitingForCredentials", 7, True),
        ("DatabaseCollision", 7, False),
    ],
)
def test_doctor_warns_of_a_database_that_only_the_platform_team_can_mend(reason, minutes, is_reported):
    since = (datetime.now(UTC) - timedelta(minutes=minutes)).isoformat()
    conditions = [
        {"type": type_, "status": "False", "reason": its_reason, "lastTransitionTime": since}
        for type_, its_reason in (("DatabaseReady", reason), ("DeliveryReady", "WaitingForCredentials"))
    ]
    raw = {"metadata": {"name": "db", "namespace": "shop"}, "spec": {}, "status": {"conditions": conditions}}
    order = order_of(REGISTRY.resources["MariaDBDatabase"], "management", raw)
    assert bool(waits.check_waits([order], REGISTRY)) == is_reported


def test_rotate_fails_until_the_next_credential_is_delivered():
    results = (RotationResult(order="", rotated=Rotated(generation=1, delivered=each)) for each in (False, True))
    assert list(map(exit_code, results)) == [1, 0]


@pytest.mark.parametrize("replaced", [False, True])
def test_rotate_reports_a_pending_request_only_until_the_credential_is_replaced(replaced):
    result = RotationResult(order="", rotated=Rotated(generation=2, delivered=False), replaced=replaced)
    assert ("remains pending" in result.summary) != replaced
    assert exit_code(result) == 1


def ago(seconds):
    return (datetime.now(UTC) - timedelta(seconds=seconds)).isoformat()


def placed(kind, age, *, reported=None, **metadata):
    """`reported` is the age of the status, which is for the first generation."""
    project = {"projectRef": {"name": "shop"}}
    raw = {
        "metadata": {"name": "owner", "namespace": "shop", "creationTimestamp": ago(age), "generation": 1, **metadata},
        "spec": {"secret": project} if kind == "KeystoneUser" else project,
    }
    if reported is not None:
        ready = {"type": "Ready", "status": "True", "observedGeneration": 1, "lastTransitionTime": ago(reported)}
        raw["status"] = {"conditions": [ready]}
    return order_of(REGISTRY.resources[kind], "management", raw)


@pytest.mark.parametrize(
    ("kind", "age", "is_blamed"),
    [("KeystoneRoleAssignment", 55, False), ("KeystoneRoleAssignment", 85, True), ("KeystoneUser", 55, True)],
)
def test_installation_is_not_blamed_while_a_new_order_may_wait_for_its_turn(kind, age, is_blamed):
    order = placed(kind, age)
    assert (order.needs_run or order in missed_turn([order])) == is_blamed
    assert ("is not running" in order.cause) == is_blamed


@pytest.mark.parametrize(
    ("user", "is_missed"),
    [
        ({}, False),
        ({"reported": 5}, False),
        ({"reported": 60, "generation": 2}, False),
        ({"reported": 60}, True),
        ({"namespace": "another"}, True),
    ],
)
def test_role_has_missed_its_turn_only_if_no_order_ahead_of_it_is_in_progress(user, is_missed):
    role = placed("KeystoneRoleAssignment", 300)
    orders = [placed("KeystoneUser", 300, **user), role, placed("KeystoneApplicationCredential", 300)]
    assert missed_turn(orders) == ([role] if is_missed else [])
    assert not role.needs_run
    assert placed("KeystoneRoleAssignment", 630).needs_run


def test_doctor_warns_of_a_paused_order():
    raw = {"metadata": {"name": "db", "namespace": "shop", "annotations": {"c5c3.io/paused": "true"}}, "spec": {}}
    (check,) = waits.check_waits([order_of(REGISTRY.resources["MariaDBDatabase"], "management", raw)], REGISTRY)
    assert check.remedy == "c5c3-orders unpause MariaDBDatabase:shop/db"
