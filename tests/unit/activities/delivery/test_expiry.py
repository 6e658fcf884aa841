"""The rule that decides when a delivered credential's expiry calls for a warning."""

from datetime import timedelta

import pytest

from activities.api.steps.decision import Body
from activities.api.text.times import rfc3339
from activities.delivery.expiry import Expiry, expiry_of
from tests.support.expiry import DAY, HOUR, SECOND, START, credential, with_status
from tests.support.registry import REGISTRY

CREDENTIAL = "KeystoneApplicationCredential"


def at(offset: timedelta) -> str:
    return rfc3339(START + offset)


def expiry(kind: str, order: Body, *, deleted: bool = False) -> Expiry | None:
    return expiry_of(REGISTRY[kind], order["spec"], order["status"], is_deleted=deleted)


def offsets(kind: str, order: Body) -> tuple[timedelta, timedelta] | None:
    """Returns the start of the warning and the expiry, counted from `START`."""
    found = expiry(kind, order)
    return (found.warn_from - START, found.at - START) if found else None


@pytest.mark.parametrize(
    ("interval", "grace", "warn_from"),
    [
        pytest.param(30 * DAY, DAY, 30 * DAY + 2 * HOUR, id="two hours after the rotation was due"),
        pytest.param(2 * HOUR, HOUR, 2.5 * HOUR, id="after half of a short grace period"),
        pytest.param(60 * SECOND, 0 * SECOND, 120 * SECOND, id="after the usual duration of a rotation"),
        pytest.param(90 * DAY, 30 * DAY, 113 * DAY, id="no earlier than a week before the expiry"),
    ],
)
def test_ready_order_is_reported_once_its_replacement_is_overdue(
    interval: timedelta, grace: timedelta, warn_from: timedelta
) -> None:
    assert offsets(CREDENTIAL, credential(interval, grace)) == (warn_from, interval + grace)


@pytest.mark.parametrize("reason", ["NamespaceNotAssigned", "Paused", "WaitingForUser", "WaitingForProject"])
@pytest.mark.parametrize(
    ("interval", "grace", "warn_from"),
    [(30 * DAY, DAY, 30 * DAY + 2 * HOUR), (DAY, 0 * SECOND, 23 * HOUR), (120 * SECOND, 90 * SECOND, 30 * SECOND)],
)
def test_stalled_order_is_reported_before_the_expiry_on_any_schedule(
    reason: str, interval: timedelta, grace: timedelta, warn_from: timedelta
) -> None:
    assert offsets(CREDENTIAL, credential(interval, grace, reason)) == (warn_from, interval + grace)


def test_order_that_is_not_ready_during_its_rotation_gets_the_usual_time_for_it() -> None:
    order = credential(DAY, 0 * SECOND, "WaitingForCredential", credentialExpiresAt=at(0 * DAY))
    assert offsets(CREDENTIAL, order) == (60 * SECOND, 0 * DAY)


def test_older_credential_in_the_secret_counts_instead_of_its_undelivered_successor() -> None:
    order = credential(deliveredCredentialExpiresAt=at(DAY), previousCredentialDeleteAt=at(DAY))
    assert offsets(CREDENTIAL, order) == (2 * HOUR, DAY)


def test_rotation_that_waits_for_a_running_grace_period_is_not_overdue() -> None:
    order = credential(credentialExpiresAt=at(10 * HOUR), previousCredentialDeleteAt=at(4 * HOUR))
    assert offsets(CREDENTIAL, order) == (6 * HOUR, 10 * HOUR)


def test_rotation_that_is_scheduled_after_the_expiry_does_not_postpone_the_warning() -> None:
    user = with_status({}, secretName="s", passwordExpiresAt=at(DAY), nextPasswordRotation=at(30 * DAY))
    assert offsets("KeystoneUser", user) == (DAY + 60 * SECOND, DAY)


def test_credential_keeps_its_expiry_after_the_schedule_is_turned_off() -> None:
    order = {**credential(), "spec": {"rotation": {"interval": "0s"}}}
    assert offsets(CREDENTIAL, order) == (30 * DAY + 2 * HOUR, 31 * DAY)


def test_database_password_expires_48_hours_after_its_refresh() -> None:
    assert offsets("MariaDBDatabase", with_status({}, credentialsRefreshedAt=at(0 * DAY))) == (26 * HOUR, 48 * HOUR)


@pytest.mark.parametrize(("rotation", "warn_from"), [(at(4 * DAY), 4 * DAY), (None, 9 * DAY)])
def test_password_is_reported_if_keystone_lets_it_expire(rotation: str | None, warn_from: timedelta) -> None:
    fields = {"secretName": "s", "passwordExpiresAt": at(10 * DAY), "nextPasswordRotation": rotation}
    expected = (warn_from + 2 * HOUR, 10 * DAY)
    assert offsets("KeystoneUser", with_status({}, **fields)) == expected
    assert offsets("KeystoneService", with_status({}, account=fields)) == expected


@pytest.mark.parametrize("declared", ["ApplicationCredential", "Password"])
def test_service_reports_its_delivered_application_credential_and_not_its_hidden_password(declared: str) -> None:
    spec = {"account": {"credentialType": declared, "rotation": {"gracePeriod": "10h"}}}
    live = {"credentialID": "id", "credentialExpiresAt": at(10 * DAY)}
    order = with_status(spec, account={"passwordExpiresAt": at(DAY), "applicationCredential": live})
    assert offsets("KeystoneService", order) == (10 * DAY - 8 * HOUR, 10 * DAY)


@pytest.mark.parametrize(
    ("kind", "order"),
    [
        pytest.param(CREDENTIAL, credential(reason="AccessRevoked"), id="revoked"),
        pytest.param(CREDENTIAL, credential(credentialExpiresAt=None), id="created without a schedule"),
        pytest.param(CREDENTIAL, credential(secretName=None), id="credential never delivered"),
        pytest.param("KeystoneUser", with_status({}, passwordExpiresAt=at(DAY)), id="password never delivered"),
        pytest.param("KeystoneUser", with_status({}, secretName="s"), id="password without expiry"),
        pytest.param("KeystoneService", with_status({}), id="service without an account"),
        pytest.param("MariaDBDatabase", with_status({}), id="new database"),
        pytest.param("RabbitMQVhost", with_status({}, secretName="s", nextRotation=at(DAY)), id="vhost"),
    ],
)
def test_order_has_no_expiry(kind: str, order: Body) -> None:
    assert expiry(kind, order) is None


def test_deleted_order_has_no_expiry() -> None:
    assert expiry(CREDENTIAL, credential(), deleted=True) is None
