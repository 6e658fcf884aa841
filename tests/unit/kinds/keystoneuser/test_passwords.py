"""A password is replaced when it must be, and only if clients can receive the next one."""

from dataclasses import replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from activities.api.specs.keystoneservice import AccountStatus
from activities.api.steps.decision import Body, reference_to
from activities.delivery import backup
from activities.delivery.backup import PREFLIGHT
from activities.keystone import korc
from activities.keystone.logins import passwords
from activities.keystone.logins.login import PasswordState
from activities.kinds.keystoneapplicationcredential.decide import password_state
from activities.kinds.keystoneservice import delivery, manifests
from activities.kinds.keystoneservice import password as rotation
from activities.kinds.keystoneservice.account import decide_account
from activities.kinds.keystoneservice.kind import live_credential
from activities.kinds.keystoneservice.password import desired_password
from activities.kinds.keystoneuser import decide as user_order
from activities.kinds.keystoneuser import manifests as user_manifests
from activities.kinds.keystoneuser import reasons as user_reasons
from tests.support.decisions.objects import (
    LATCHED,
    LOGIN_REJECTED,
    REJECTED,
    aged,
    ago,
    annotated,
    created,
    declaring,
    deleting,
    foreign,
    found,
    inputs,
    key,
    live,
    managed,
    reporting,
    seen,
    synced,
    unreported,
    with_data,
    with_meta,
    with_spec,
    without_login,
)
from tests.support.registration import account, registration
from tests.support.things import NOW, condition

SERVICE = registration()
OWN = SERVICE.children
READY = ChildState(phase=Phase.READY)
PASSWORD = with_data(live(passwords.secret(OWN, 1)), {"password": "one"})
USER = found(live(manifests.user(SERVICE, account(), 1, "1")), appliedPasswordRef=PASSWORD.metadata.name)
CHANGING = declaring(USER, passwordRef=OWN.name("password-v2"))
REQUESTED = annotated(USER, {passwords.GENERATION: ""})
DELIVERED = with_data(live(delivery.consumer_secret_reference(SERVICE.ref)), {"password": "one"})
FETCH = synced(delivery.external_secret(SERVICE, "0" * 64, "1-a"))


def wanted(*children: Child, sweeping: bool = False) -> int:
    return desired_password(
        SERVICE, account(), AccountStatus(), seen(REQUESTED, PASSWORD, *children), is_sweeping=sweeping
    ).generation


def test_requested_rotation_waits_for_a_trial_fetch_only_if_clients_have_a_password_to_lose() -> None:
    assert wanted(FETCH, DELIVERED) == wanted(DELIVERED) == wanted(FETCH, sweeping=True) == 1
    assert wanted(FETCH) == wanted(foreign(FETCH), DELIVERED) == 2
    assert wanted(FETCH, with_data(DELIVERED, {"password": "other"}).model_copy(update={"immutable": True})) == 2
    assert wanted(FETCH, DELIVERED, found(REQUESTED, passwordExpiresAt=ago(1).isoformat())) == 2


def test_scheduled_rotation_is_not_repeated_while_the_status_or_keystone_lags() -> None:
    assert passwords.is_due(OWN, USER, NOW, 1, NOW)
    assert not passwords.is_due(OWN, USER, NOW, None, NOW)
    assert not passwords.is_due(OWN, CHANGING, NOW, 2, NOW)


def test_scheduled_rotation_needs_a_running_schedule_and_no_pause() -> None:
    scheduled, user = account(rotation={"mode": "Scheduled"}), aged(USER, 10**8)
    status = AccountStatus(password_generation=1, next_password_rotation=NOW)
    assert rotation.is_due(SERVICE, scheduled, status, user, NOW)
    assert not rotation.is_due(replace(SERVICE, paused=True), scheduled, status, user, NOW)
    assert not rotation.is_due(SERVICE, scheduled, AccountStatus(password_generation=1), user, NOW)


def test_password_of_an_earlier_order_is_not_taken_over_unless_it_is_delivered() -> None:
    def takes_over(*children: Child, user: ChildState = READY, applied: ChildState = READY) -> bool:
        return bool(passwords.tidy_secrets(OWN, 1, user, applied, reference_to(DELIVERED), seen(*children)))

    earlier, waiting = annotated(PASSWORD, {passwords.ORDER_UID: "uid-0"}), ChildState(phase=Phase.WAITING)
    assert takes_over(earlier, DELIVERED)
    assert not takes_over(earlier)
    assert not takes_over(earlier, with_data(DELIVERED, {"password": "other"}))
    assert not takes_over(deleting(PASSWORD))
    assert not takes_over(PASSWORD, user=waiting)
    assert not takes_over(PASSWORD, applied=waiting)


def test_secret_never_gets_a_password_that_keystone_will_not_receive() -> None:
    assert not passwords.needs_secret(READY, USER, READY)
    assert not passwords.decide_secret(OWN, 1, USER, seen(deleting(with_data(PASSWORD, {})))).writes


def test_old_password_counts_as_current_only_after_minutes_of_rejections() -> None:
    def keeps_old(user: Child, age: float = 600) -> bool:
        return passwords.is_rotation_rejected(
            OWN, user, seen(aged(PASSWORD, age), aged(live(passwords.secret(OWN, 2)), age))
        )

    rejected = reporting(CHANGING, REJECTED)
    assert keeps_old(rejected)
    assert not keeps_old(rejected, age=10)
    for user in (
        CHANGING,
        reporting(USER, REJECTED),
        unreported(CHANGING, REJECTED),
        found(rejected, passwordExpiresAt=ago(1).isoformat()),
    ):
        assert not keeps_old(user)


def test_older_passwords_count_as_revoked_only_once_the_account_is_ready_without_credentials() -> None:
    def revoked(ready: str, **more: Any) -> int:
        conditions = [{"type": "CatalogReady", "status": "True"}, {"type": "AccountReady", "status": ready}]
        return live_credential(
            {}, {"account": {"passwordGeneration": 2, **more}, "conditions": conditions}
        ).revoked_generation

    assert revoked("True") == 1
    assert revoked("False") == revoked("True", applicationCredential={}) == 0


def test_credential_knows_when_its_users_password_is_about_to_change() -> None:
    def state(user: Child, status: Body | None = None, **spec: Any) -> PasswordState:
        return password_state({"spec": inputs(**spec).order.spec, "status": status}, OWN, user, NOW)

    assert state(USER, {"nextPasswordRotation": ago(-600)}) is PasswordState.CURRENT
    assert state(USER, {"nextPasswordRotation": NOW}) is state(USER, passwordGeneration=2) is PasswordState.DUE
    assert state(CHANGING) is PasswordState.CHANGING

    refused = {"conditions": [condition("UserReady", "False", reason=user_reasons.ROTATION_REFUSED)]}
    assert state(CHANGING, refused) is PasswordState.CURRENT
    assert state(reporting(CHANGING, LOGIN_REJECTED), refused) is PasswordState.CHANGING
    assert state(found(CHANGING, appliedPasswordRef=OWN.name("password-v2")), refused) is PasswordState.CHANGING


def test_rejected_password_is_not_retried_quickly_because_keystone_would_lock_the_user() -> None:
    user = annotated(USER, {korc.UNLATCHED_AT: ago(90).isoformat()})
    assert korc.is_forced_retry_due(reporting(user, LATCHED), seen(resync_at=NOW))
    assert not korc.is_forced_retry_due(reporting(user, LOGIN_REJECTED), seen(resync_at=NOW))


def test_user_refers_only_to_its_own_password_and_reports_only_an_applied_one() -> None:
    order = user_order.UserOrder(inputs(status={"passwordGeneration": 1}, passwordGeneration=2))
    password = with_data(live(passwords.secret(order.children, 2)), {"password": "x"})
    user = declaring(live(user_manifests.user(order.children, order.name, 2)), name="c5c3-new-uid-1")
    for own, expected in ((password, True), (foreign(password), False)):
        decision = user_order.decide(order, lambda *_: None, seen(user, own))
        assert any(write.key == key(user) for write in decision.writes) is expected
        assert decision.fields["passwordGeneration"] == 1


def test_new_password_records_its_order_and_whether_keystone_may_never_receive_it() -> None:
    (password,) = created(passwords.decide_secret(OWN, 1, unreported(USER), seen()))
    assert password.metadata.annotations == {passwords.ORDER_UID: "uid-1", passwords.MAYBE_RECORDED: "true"}


def test_password_that_expires_later_is_still_protected() -> None:
    assert wanted(FETCH, DELIVERED, found(REQUESTED, passwordExpiresAt=ago(-600).isoformat())) == 1


def test_korc_stops_using_an_accounts_password_only_while_that_is_replaced() -> None:
    login = with_data(live(OWN.child(SECRET, "mint-cloud")), {"clouds.yaml": "x"})
    busy = with_spec(
        unreported(managed(KORC_APPLICATION_CREDENTIAL, "credential-v1")),
        cloudCredentialsRef={"secretName": login.metadata.name},
    )
    for user, expected in ((USER, False), (CHANGING, True)):
        decision = decide_account(
            SERVICE, account(), AccountStatus(), seen(user, PASSWORD, login, busy), RemovalDecision()
        )
        assert any(write.key == key(login) for write in decision.writes) is expected


def test_failing_trial_fetch_repeats_only_the_orders_own_push() -> None:
    failing = annotated(
        reporting(FETCH, (condition("Ready", "False"),)), {PREFLIGHT: f"{passwords.password_identifier(USER)}/1/"}
    )
    push = live(delivery.push_secret(SERVICE, "0" * 64))
    for pushed, expected in ((push, True), (foreign(push), False)):
        state = seen(REQUESTED, PASSWORD, DELIVERED, failing, pushed)
        trial = desired_password(SERVICE, account(), AccountStatus(), state, is_sweeping=False).preflight
        assert any(write.key == key(push) for write in trial.writes) is expected


def test_rotation_of_an_account_names_its_application_credential_if_that_is_delivered() -> None:
    status = {"account": {"passwordGeneration": 1, "applicationCredential": {"credentialGeneration": 7}}}
    assert live_credential({"account": {"credentialType": "ApplicationCredential"}}, status).generation == 7


def test_paused_user_is_not_rotated_on_schedule() -> None:
    given = inputs(status={"passwordGeneration": 1, "lastPasswordRotation": ago(10**8), "nextPasswordRotation": ago(1)})
    paused = given.model_copy(update={"order": given.order.model_copy(update={"paused": "It is paused."})})
    children = user_order.UserOrder(given).children
    password = with_data(live(passwords.secret(children, 1)), {"password": "x"})
    user = found(live(user_manifests.user(children, "ann", 1)), appliedPasswordRef=password.metadata.name)
    assert user_order.UserOrder(given).desired_user(seen(user, password)).is_due
    assert not user_order.UserOrder(paused).desired_user(seen(user, password)).is_due


def test_scheduled_generation_is_reported_together_with_the_write_to_the_user() -> None:
    scheduled = account(rotation={"mode": "Scheduled"})
    status = AccountStatus(password_generation=1, next_password_rotation=NOW)
    successor = with_data(live(passwords.secret(OWN, 2)), {"password": "two"})
    user = annotated(aged(USER, 10**8), {"c5c3.io/keystone-id": USER.status.id})
    children = user, PASSWORD, successor, FETCH, live(manifests.project(SERVICE, scheduled))
    probing = decide_account(SERVICE, scheduled, status, seen(*children), RemovalDecision())
    assert probing.fields["account"]["passwordGeneration"] == 1
    (probe,) = created(probing)
    probe = found(probe, name=USER.spec["resource"]["name"])
    rotating = decide_account(SERVICE, scheduled, status, seen(*children, probe), RemovalDecision())
    assert key(USER) in [write.key for write in rotating.writes]
    assert rotating.fields["account"]["passwordGeneration"] == 2


def test_disabled_user_does_not_report_that_its_old_password_still_works() -> None:
    order = user_order.UserOrder(inputs(status={"passwordGeneration": 1}, passwordGeneration=2))
    password = aged(with_data(live(passwords.secret(order.children, 2)), {"password": "x"}), 600)
    user = reporting(live(user_manifests.user(order.children, order.name, 2)), REJECTED)
    user = found(user, appliedPasswordRef=order.children.name("password-v1"))
    for enabled in (True, False):
        decision = user_order.decide(order, lambda *_: None, seen(declaring(user, enabled=enabled), password))
        assert (decision.verdict.reason == user_reasons.ROTATION_REFUSED) is enabled


def test_user_reports_when_its_password_expires() -> None:
    order = user_order.UserOrder(inputs())
    user = found(live(user_manifests.user(order.children, order.name, 1)), passwordExpiresAt="2040-01-01T00:00:00Z")
    assert user_order.decide(order, lambda *_: None, seen(user)).fields["passwordExpiresAt"] == "2040-01-01T00:00:00Z"


def test_deletion_of_a_users_child_is_unblocked_although_its_password_is_foreign() -> None:
    order = user_order.UserOrder(inputs())
    user = deleting(without_login(live(user_manifests.user(order.children, order.name, 1))))
    password = foreign(live(passwords.secret(order.children, 1)))
    assert [write.key for write in user_order.decide(order, lambda *_: None, seen(user, password)).writes] == [
        key(user)
    ]


def test_leftover_push_secret_does_not_delay_a_rotation_if_backups_are_off() -> None:
    order = user_order.UserOrder(inputs())
    content = dict.fromkeys(user_manifests.LAYOUT.keys, "x")
    direct = backup.Delivery(
        layout=user_manifests.LAYOUT,
        inputs=order.inputs,
        children=order.children,
        content=content,
        backup_enabled=False,
    )
    source, delivered = (with_data(live(body), content) for body in direct.objects)
    delivered = with_meta(delivered, owner_references=direct.delivered_secret["metadata"]["ownerReferences"])
    assert (
        user_order.scheduled_rotation_delay(
            "team-a", (), direct, "", USER, seen(source, delivered, live(direct.push_secret()))
        )
        is None
    )
