"""Credentials are rotated on schedule, and a grace period survives an incomplete status."""

from __future__ import annotations

from dataclasses import replace

from tests.support.things import NOW
from tests.unit.workflows.guards.objects import aged, ago, seen, with_meta, writes
from tests.unit.workflows.guards.test_credentials import (
    FIRST,
    IN_GRACE,
    LOGIN,
    OFFERED,
    ONE,
    SERIES,
    TWO,
    VALUES,
    WITHDRAW,
    delivered,
    generations,
)
from tests.unit.workflows.guards.test_services import ACCOUNT, USER
from workflows.api.orders.keystoneservice import AccountStatus
from workflows.api.rotation import Schedule
from workflows.keystoneapplicationcredential.decide import REPORTING
from workflows.keystoneservice.accounts import rotation
from workflows.logins.credentials import decide_credentials
from workflows.logins.login import PasswordState
from workflows.reconcile.decision import Act

DAILY = {"interval": "24h", "gracePeriod": "1h"}


def test_credential_is_due_after_its_interval_although_its_roles_are_unchanged() -> None:
    series = replace(SERIES, schedule=Schedule.model_validate(DAILY))
    old = FIRST.model_copy(update={"last_rotation": ago(25 * 3600)})
    assert generations(old, ONE, delivered(1), series=series).due
    assert not generations(FIRST, ONE, delivered(1), series=series).due


def test_grace_period_gets_an_end_if_the_status_has_none() -> None:
    status = IN_GRACE.model_copy(update={"previous_delete_at": None})
    recovered = generations(status, ONE, TWO, delivered(2)).recovered()
    assert recovered.status.previous_delete_at == NOW + SERIES.schedule.grace_period


def test_password_interval_counts_from_the_last_rotation() -> None:
    account = ACCOUNT.model_validate(
        {**ACCOUNT.model_dump(by_alias=True), "rotation": {"mode": "Scheduled", "interval": "24h"}}
    )
    status = AccountStatus(password_generation=2, last_password_rotation=NOW.isoformat())
    assert rotation.next_rotation(account, status, aged(USER, 100 * 3600)) > NOW


def test_due_password_rotation_delays_a_new_credential_only_for_a_limited_time() -> None:
    login = replace(LOGIN, password=PasswordState.DUE)
    for age, is_created in ((0, False), (86400, True)):
        state = seen(OFFERED, ONE, VALUES[0], aged(VALUES[1], age), delivered(1))
        decision = decide_credentials(replace(SERIES, declared=2), FIRST, login, REPORTING, state)
        assert ((Act.CREATE, "credential-v2") in writes(decision)) is is_created


def test_due_password_rotation_delays_a_revocation_only_for_a_limited_time() -> None:
    login = replace(LOGIN, password=PasswordState.DUE)
    status = FIRST.model_copy(update={"generation": 2, "id": "id-2"})
    for age, is_withdrawn in ((0, True), (86400, False)):
        state = seen(OFFERED, with_meta(ONE, deletion_timestamp=ago(age)), TWO, *VALUES[:2], delivered(2))
        decision = decide_credentials(SERIES, status, login, REPORTING, state)
        assert (WITHDRAW[0] in writes(decision)) is is_withdrawn
