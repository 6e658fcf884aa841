"""An application credential is issued only if that is allowed, stays while clients need it, and is then revoked."""

from dataclasses import replace
from datetime import datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from activities.api.children.manifests import REVOKED, revoke_all_generations
from activities.api.children.model import Child
from activities.api.children.state import Phase
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_PROJECT, KORC_ROLE, KORC_SERVICE, SECRET
from activities.api.orders.rotation import CredentialStatus, Schedule
from activities.api.orders.verdict import not_ready
from activities.api.specs.keystoneservice import AccountStatus
from activities.api.steps.decision import Body, Decision, WriteOperation, fingerprint
from activities.delivery.overlap import RESTORED
from activities.keystone.deletion.revocation import REVOKES
from activities.keystone.logins import rejected_passwords, restriction_imports
from activities.keystone.logins.credentials import decide_credentials, decide_retirement, decide_revocations
from activities.keystone.logins.generations import (
    LEFTOVERS,
    ROLES,
    SCOPE,
    SUFFICIENT_ROLES,
    CredentialTerms,
    GenerationOrigin,
    Generations,
)
from activities.keystone.logins.login import Login, PasswordState, decide_login, is_outdated, withdraw_user_password
from activities.keystone.logins.restriction import ORDER_GENERATION, Restriction, RestrictionImports
from activities.keystone.logins.restriction_imports import was_restriction_pruned
from activities.keystone.lookups import findings
from activities.kinds.keystoneapplicationcredential import decide as order_kind
from activities.kinds.keystoneapplicationcredential.decide import REPORTING
from activities.kinds.keystoneservice import password
from tests.support.decisions.accounts import ACCOUNT, USER
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    LATCHED,
    LOGIN_REJECTED,
    NOT_FOUND,
    OUTDATED,
    REJECTED,
    aged,
    ago,
    allowing,
    annotated,
    created,
    declaring,
    deleted,
    deleting,
    foreign,
    found,
    imported,
    inputs,
    live,
    managed,
    reporting,
    retrying,
    secret,
    seen,
    unreported,
    with_data,
    with_meta,
    with_spec,
    with_status,
    writes,
)
from tests.support.decisions.tenants import membership
from tests.support.things import ABSENT, NOW, stopped

SERIES = CredentialTerms(
    children=CHILDREN,
    delivered_secret=CHILDREN.child(SECRET, "delivered"),
    schedule=Schedule(),
    title="",
    order_id="",
    user_order_id="",
    holder="",
    user_ref="user",
    scope=("user", "project"),
    roles=frozenset({"a"}),
)
RESTRICTED = replace(SERIES, restriction=Restriction(["member"], [], 1))
BLOCKED = replace(SERIES, creation_blocker=not_ready("CredentialReady", "RoleNotAllowed", ""))
LOGIN = Login(
    children=CHILDREN,
    order_id="",
    user_order_id="",
    content={"clouds.yaml": "x"},
    user_id=ID,
    project_id=ID,
    grace_period=timedelta(hours=1),
)
OFFERED = secret("mint-cloud", {"clouds.yaml": "x"})
WITHDRAWN = secret("mint-cloud")
WITHDRAW = [(WriteOperation.PATCH, "mint-cloud")]
VALUES = [secret(f"secret-v{number}", {"value": "x"}) for number in (1, 2, 3)]
NONE = CredentialStatus()
FIRST = CredentialStatus(generation=1, id="id-1", last_rotation=NOW)
IN_GRACE = CredentialStatus(
    generation=2, id="id-2", previous_generation=1, previous_id="id-1", previous_delete_at=ago(-60)
)


def credential(number: int, series: CredentialTerms = SERIES) -> Child:
    return with_status(live(series.credential(number, RestrictionImports({}, {}), seen())), id=f"id-{number}")


def delivered(number: int) -> Child:
    return secret("delivered", {Generations.id_key: fingerprint(f"id-{number}".encode())})


def from_backup(child: Child) -> Child:
    return annotated(child, {RESTORED: "true"})


def expired(child: Child) -> Child:
    return found(child, expiresAt=ago(1).isoformat())


def generations(status: CredentialStatus, *children: Child, series: CredentialTerms = SERIES) -> Generations:
    return Generations(series, status, seen(*VALUES, *children))


def decide(status: CredentialStatus, *children: Child, series: CredentialTerms = SERIES) -> Decision:
    return decide_credentials(series, status, LOGIN, order_kind.REPORTING, seen(OFFERED, *children))


def assignment(role: str, *, is_deleted: bool = False, **status: Any) -> Body:
    return {
        "metadata": {"name": role, **({"deletionTimestamp": NOW.isoformat()} if is_deleted else {})},
        "spec": {"role": role},
        "status": status,
    }


def series_of(*assignments: Body) -> CredentialTerms:
    given = inputs(allowing(allowedRoles=["member", "reader"]), userRef={"name": "ann"}, projectRef={"name": "atlas"})
    return order_kind.credential_terms(given, CHILDREN, membership(), assignments)


ONE, TWO, THREE = map(credential, (1, 2, 3))


def test_no_credential_is_issued_while_the_user_has_a_forbidden_role_or_loses_its_last() -> None:
    member = assignment("member", roleID="a")
    assert not series_of(member, assignment("admin")).creation_blocker
    assert series_of(member, assignment("admin", roleID="b")).creation_blocker
    assert series_of(assignment("member", roleID="a", is_deleted=True)).creation_blocker


def test_role_counts_until_its_order_is_gone_and_delays_a_rotation_until_then() -> None:
    terms = series_of(assignment("member", roleID="a"), assignment("reader", roleID="b", is_deleted=True))
    assert (terms.roles, terms.role_is_pending, terms.creation_blocker) == ({"a", "b"}, True, None)


def test_paused_deletion_of_a_role_delays_no_rotation() -> None:
    paused = assignment("reader", roleID="b", is_deleted=True)
    paused["metadata"]["annotations"] = {"c5c3.io/paused": "true"}
    assert not series_of(assignment("member", roleID="a"), paused).role_is_pending


def test_role_is_pending_only_until_its_order_has_tried_to_grant_it() -> None:
    assert series_of(assignment("member")).role_is_pending
    assert series_of(assignment("member", conditions=[{"reason": "WaitingForUser"}])).role_is_pending
    assert not series_of(assignment("member", roleID="a"), assignment("reader", is_deleted=True)).role_is_pending


def test_blocked_order_neither_begins_nor_finishes_a_credential() -> None:
    rotating = replace(BLOCKED, spec_generation=2)
    assert decide(FIRST, ONE, VALUES[0], delivered(1), series=BLOCKED).verdict.status
    assert not decide(FIRST, ONE, VALUES[0], series=rotating).writes
    assert writes(decide(FIRST, ONE, unreported(TWO), *VALUES[:2], series=rotating)) == WITHDRAW
    assert not decide(NONE, ONE, VALUES[0], series=BLOCKED).fields["credentialID"]


def test_credential_is_created_only_with_a_value_and_after_the_revocation_of_its_name() -> None:
    record = annotated(imported(KORC_PROJECT, "credential-v1-probe"), {REVOKES: "{}"})
    assert writes(decide(NONE, VALUES[0])) == [(WriteOperation.CREATE, "credential-v1")]
    assert (WriteOperation.CREATE, "credential-v1") not in writes(decide(NONE, VALUES[0], record))
    assert writes(decide(NONE, secret("secret-v1"))) == [(WriteOperation.DELETE, "secret-v1")]


def test_successor_becomes_live_only_with_an_id_and_once_restored_credentials_are_checked() -> None:
    def live_generation(*children: Child) -> int:
        return decide(FIRST, *VALUES, *children).fields["credentialGeneration"]

    assert live_generation(ONE, TWO) == 2
    assert live_generation(ONE, with_status(TWO, id="")) == 1
    assert live_generation(from_backup(unreported(ONE)), TWO) == 1


def test_revocation_is_reported_only_once_keystone_has_confirmed_it() -> None:
    status = CredentialStatus(generation=2, id="id-2")
    children = TWO, VALUES[1], annotated(OFFERED, {REVOKED: "1"})
    record = annotated(imported(KORC_PROJECT, "credential-v1-probe"), {REVOKES: "{}"})
    assert decide(status, *children).fields["revokedGeneration"] == 1
    assert not decide(status, *children, record).fields["revokedGeneration"]
    assert not revoke_all_generations(annotated(OFFERED, {REVOKED: "2"}), [1])


def test_retired_credential_keeps_its_secrets_and_its_status_until_it_is_revoked() -> None:
    def retire(*children: Child) -> Decision:
        return decide_retirement(SERIES, NONE, order_kind.REPORTING, seen(OFFERED, VALUES[0], *children))

    assert retire(ONE).fields
    assert deleted(retire(ONE)) == ["credential-v1"]
    assert sorted(deleted(retire())) == ["mint-cloud", "secret-v1"]


def test_admin_revokes_if_the_users_password_is_unavailable() -> None:
    assert writes(decide_revocations(CHILDREN, None, NOW, seen(ONE, OFFERED)))[:1] == WITHDRAW
    assert writes(decide_revocations(CHILDREN, LOGIN, NOW, seen(ONE))) == [(WriteOperation.PATCH, "credential-v1")]
    assert writes(decide_revocations(CHILDREN, LOGIN, NOW, seen(ONE, OFFERED))) == [
        (WriteOperation.APPLY, "credential-v1-probe"),
        (WriteOperation.DELETE, "credential-v1"),
    ]


def test_defective_credential_is_replaced_even_during_a_grace_period() -> None:
    assert generations(IN_GRACE, ONE, TWO).desired == 2
    for child in (
        annotated(TWO, {SCOPE: "other"}),
        annotated(TWO, {ROLES: "b"}),
        reporting(TWO, NOT_FOUND),
        unreported(TWO, REJECTED),
        with_status(TWO, id="recreated"),
        from_backup(TWO),
    ):
        assert generations(IN_GRACE, ONE, child).desired == 3
        assert generations(IN_GRACE, ONE, child, series=replace(SERIES, paused=True)).desired == 2
    assert generations(IN_GRACE, ONE, TWO, from_backup(THREE)).desired == 4


def test_lost_value_does_not_end_a_grace_period_if_clients_have_the_credential() -> None:
    assert generations(IN_GRACE, ONE, TWO, secret("secret-v2"), delivered(2)).desired == 2
    assert generations(IN_GRACE, ONE, TWO, secret("secret-v2"), delivered(1)).desired == 3


def test_new_role_rotates_an_unrestricted_credential_once_no_other_is_pending() -> None:
    roles = frozenset({"a", "b"})
    assert generations(FIRST, ONE, series=replace(SERIES, roles=roles)).is_due
    assert not generations(FIRST, ONE, series=replace(SERIES, roles=roles, role_is_pending=True)).is_due
    assert not generations(FIRST, credential(1, RESTRICTED), series=replace(RESTRICTED, roles=roles)).is_due


def test_previous_credential_is_kept_only_during_its_grace_period_or_while_it_is_delivered() -> None:
    over = IN_GRACE.model_copy(update={"previous_delete_at": ago(1)})
    assert 1 in generations(IN_GRACE, ONE, TWO).with_recovered_status().kept(2)
    assert 1 in generations(over, ONE, TWO, delivered(1)).kept(2)
    assert 1 not in generations(over, ONE, TWO).with_recovered_status().kept(2)
    assert 1 not in generations(over, expired(ONE), TWO, delivered(1)).kept(2)
    assert 1 not in generations(IN_GRACE, ONE, TWO, annotated(OFFERED, {REVOKED: "1"})).with_recovered_status().kept(2)
    assert generations(IN_GRACE, ONE, TWO, THREE, delivered(1)).with_live_generation(3, NOW).previous == 1


def test_failed_successor_stays_and_an_unusable_one_is_deleted() -> None:
    failed = generations(FIRST, ONE, unreported(TWO, REJECTED), secret("secret-v2"))
    assert (failed.desired, failed.is_unusable(2)) == (2, False)
    for child in (reporting(TWO, NOT_FOUND), expired(TWO)):
        assert 2 not in generations(FIRST, ONE, child).kept(2)


def test_successor_is_deleted_if_it_waits_for_an_import_that_cannot_resolve() -> None:
    role = imported(KORC_ROLE, "allowed-role")
    waiting = declaring(unreported(TWO), roleRefs=[role.metadata.name])
    assert not generations(FIRST, ONE, waiting, role).is_unusable(2)
    assert not generations(FIRST, ONE, with_status(waiting, id="id-2")).is_unusable(2)
    for broken in (foreign(role), deleting(role), reporting(role, NOT_FOUND), unreported(role, ABSENT)):
        assert generations(FIRST, ONE, waiting, broken).is_unusable(2)


def test_restored_credential_is_protected_only_while_it_may_work_and_korc_has_not_looked() -> None:
    def origin(*children: Child) -> GenerationOrigin:
        return generations(FIRST, *children).origin(1)

    child = from_backup(unreported(ONE))
    assert origin(child) is GenerationOrigin.UNCHECKED
    assert 1 in generations(NONE, child).kept(2)
    assert origin(child, secret("secret-v1")) is origin(from_backup(ONE)) is GenerationOrigin.RESTORED
    for other in (deleting(child), expired(child), reporting(child, LATCHED), reporting(child, retrying())):
        assert origin(other) is GenerationOrigin.RESTORED
    assert origin(with_status(child, id="recreated")) is GenerationOrigin.RECREATED


def test_successor_after_a_lost_role_is_only_a_trial_while_a_grace_period_runs() -> None:
    def after_loss(*children: Child, status: CredentialStatus = IN_GRACE) -> Generations:
        return generations(status, ONE, two, *children, series=RESTRICTED)

    two, three = (annotated(credential(number, RESTRICTED), {ROLES: "b"}) for number in (2, 3))
    assert (after_loss().successor_is_trial, after_loss().desired) == (True, 3)
    assert after_loss(annotated(two, {SUFFICIENT_ROLES: "a"})).desired == 2
    assert after_loss(three).is_unusable(3)
    assert not after_loss(credential(3, RESTRICTED)).is_unusable(3)
    assert not after_loss(status=CredentialStatus(generation=2, id="id-2")).successor_is_trial
    for change in (delivered(1), reporting(two, NOT_FOUND), from_backup(three)):
        assert not after_loss(change).successor_is_trial
    decision = decide(IN_GRACE, ONE, two, credential(3, RESTRICTED), *VALUES, series=RESTRICTED)
    assert decision.fields["credentialGeneration"] == 2


def test_restricted_credential_names_its_roles_and_keeps_their_imports() -> None:
    (role,) = created(decide(NONE, VALUES[0], series=RESTRICTED))
    decision = decide(NONE, VALUES[0], role, imported(KORC_ROLE, "role-member"), series=RESTRICTED)
    assert created(decision)[0].spec["resource"]["roleRefs"] == [role.metadata.name]
    assert not deleted(decision)
    lost = reporting(role, NOT_FOUND)
    assert deleted(restriction_imports.await_imports(generations(NONE, lost, series=RESTRICTED), 1))
    assert not deleted(restriction_imports.await_imports(generations(NONE, foreign(lost), series=RESTRICTED), 1))


def test_password_that_keystone_could_reject_is_withdrawn_while_korc_may_send_it() -> None:
    changing, busy = replace(LOGIN, password=PasswordState.CHANGING), unreported(ONE)
    assert writes(decide_login(changing, seen(OFFERED, busy))) == WITHDRAW
    assert writes(decide_login(changing, seen(OFFERED), revoking=True)) == WITHDRAW
    assert writes(decide_login(LOGIN, seen(with_data(OFFERED, {"clouds.yaml": "old"}), busy))) == WITHDRAW
    assert (
        writes(decide_login(LOGIN, seen(OFFERED, unreported(ONE, stopped(LOGIN_REJECTED[0]["message"]))))) == WITHDRAW
    )
    assert not decide_login(changing, seen(OFFERED, ONE)).writes
    assert not withdraw_user_password(CHILDREN, seen(WITHDRAWN, busy))
    assert not decide_login(replace(LOGIN, password=PasswordState.DUE), seen(OFFERED), needed_since=NOW).ready


def test_withdrawn_login_is_outdated_only_if_the_admin_cannot_delete_a_credential() -> None:
    as_admin = with_spec(ONE, cloudCredentialsRef={"secretName": "admin"})
    denied = reporting(deleting(as_admin), retrying("but got 403"))
    assert is_outdated(LOGIN, seen(WITHDRAWN, denied))
    assert not is_outdated(LOGIN, seen(WITHDRAWN, ONE))
    assert not is_outdated(LOGIN, seen(annotated(WITHDRAWN, {rejected_passwords.REFUSED: LOGIN.digest("x")}), denied))


def test_rejected_password_is_offered_again_only_once_user_and_project_are_known_to_be_enabled() -> None:
    rejected = annotated(WITHDRAWN, {rejected_passwords.REFUSED: LOGIN.digest("x"), rejected_passwords.CAUSE: "user"})
    user, project = created(decide_login(LOGIN, seen(rejected)))
    assert writes(decide_login(LOGIN, seen(rejected, user, project))) == [(WriteOperation.PATCH, "mint-cloud")]
    for probes in ((user,), (project,), (reporting(user, ()), project)):
        assert (WriteOperation.PATCH, "mint-cloud") not in writes(decide_login(LOGIN, seen(rejected, *probes)))


def test_successor_that_is_being_deleted_or_not_available_does_not_become_live() -> None:
    assert generations(FIRST, ONE, deleting(TWO)).desired == 1
    assert decide(FIRST, *VALUES, ONE, reporting(TWO, retrying())).fields["credentialGeneration"] == 1


def test_expiry_in_the_status_applies_only_to_the_live_generation() -> None:
    state = generations(FIRST.model_copy(update={"expires_at": ago(1)}), ONE, TWO)
    assert (state.has_expired(1), state.has_expired(2)) == (True, False)


def test_grace_period_ends_with_its_credential() -> None:
    expiring = found(ONE, expiresAt=ago(-60).isoformat())
    assert generations(FIRST, expiring, TWO).with_live_generation(2, NOW).status.previous_delete_at == ago(-60)
    assert not generations(FIRST, TWO).deserves_grace(1)


def test_delivered_credential_is_reported_as_ended_if_keystone_may_reject_it() -> None:
    def ends_at(*children: Child) -> datetime | None:
        return generations(FIRST, ONE, TWO, *children).with_live_generation(2, NOW).status.delivered_expires_at

    assert ends_at() is None
    for cause in (deleting(ONE), annotated(ONE, {SCOPE: "other"}), annotated(OFFERED, {REVOKED: "1"})):
        assert ends_at(cause) == NOW


def test_only_a_restricted_credential_in_a_grace_period_gets_a_trial() -> None:
    assert not generations(
        IN_GRACE, ONE, TWO, delivered(2), series=replace(SERIES, restriction=Restriction([], [], 1))
    ).successor_is_trial
    assert not generations(FIRST, credential(1, RESTRICTED), delivered(1), series=RESTRICTED).successor_is_trial
    finished = generations(IN_GRACE, ONE, credential(2, RESTRICTED), credential(3, RESTRICTED), series=RESTRICTED)
    assert 3 not in finished.kept(finished.desired)


def test_taken_name_is_skipped_only_if_the_order_may_have_left_it_itself() -> None:
    taken = stopped("but got 409")
    assert generations(NONE, unreported(ONE, taken)).desired == 1
    assert generations(FIRST, ONE, unreported(TWO, taken)).desired == 3
    assert generations(NONE, unreported(ONE, taken), annotated(VALUES[0], {LEFTOVERS: ""})).desired == 2


def test_credential_that_has_lost_its_child_is_recorded_as_unrevoked() -> None:
    assert generations(FIRST).leftovers == ONE.metadata.name
    assert generations(FIRST, from_backup(ONE)).leftovers == ""
    assert generations(FIRST, ONE).leftovers is None
    assert generations(FIRST, annotated(OFFERED, {REVOKED: "1"})).leftovers is None


def test_unchecked_credential_is_not_kept_once_no_successor_is_wanted() -> None:
    assert 1 not in generations(NONE, from_backup(unreported(ONE))).kept(0)


@pytest.mark.parametrize(
    ("awaited", "origin"),
    [
        ("Role/a", GenerationOrigin.RESTORED),
        ("Service/a", GenerationOrigin.RESTORED),
        ("User/a and Role/a", GenerationOrigin.UNCHECKED),
        ("Secret/a", GenerationOrigin.UNCHECKED),
    ],
)
def test_restored_credential_counts_as_checked_if_korc_waits_only_for_a_lost_import(
    awaited: str, origin: GenerationOrigin
) -> None:
    child = from_backup(unreported(ONE, retrying(f"Waiting for {awaited}")))
    assert generations(FIRST, child).origin(1) is GenerationOrigin.UNCHECKED
    assert generations(FIRST, declaring(child, roleRefs=["lost"])).origin(1) is origin


def test_named_role_counts_until_keystone_has_lost_it() -> None:
    given = inputs(userRef={"name": "ann"}, projectRef={"name": "atlas"}, roles=["member"])
    lost = assignment("reader", roleID="b", conditions=[{"type": "AssignmentReady", "reason": findings.MISSING}])
    assert order_kind.credential_terms(
        given, CHILDREN, membership(), [assignment("member", roleID="a", is_deleted=True), lost]
    ).roles == {"a"}


def test_blocked_order_still_revokes_with_the_users_password() -> None:
    assert WITHDRAW[0] not in writes(decide(FIRST, ONE, deleting(reporting(TWO, retrying())), *VALUES, series=BLOCKED))


def test_lost_role_discards_neither_the_live_credential_nor_an_unanswered_trial() -> None:
    two, three = (annotated(credential(number, RESTRICTED), {ROLES: "b"}) for number in (2, 3))
    state = generations(IN_GRACE, ONE, two, unreported(three), series=RESTRICTED)
    assert not state.is_unusable(2)
    assert not state.is_unusable(3)


def test_pending_role_delays_only_the_first_credential() -> None:
    def waits(status: Body) -> bool:
        references = {"role": [assignment("member", roleID="a"), assignment("reader")]}
        return order_kind.check_references(inputs(status=status), references, NOW) is not None

    assert waits({})
    assert not waits({"credentialID": "id-1"})


@pytest.mark.parametrize(
    ("reason", "seconds", "more", "waits"),
    [
        ("WaitingForServiceAccounts", 119, {}, True),
        ("ProbingForCollision", 119, {}, True),
        ("WaitingForServiceAccounts", 120, {}, False),
        ("RoleNotAllowed", 0, {}, False),
        ("WaitingForServiceAccounts", 0, {"is_deleted": True}, False),
        ("WaitingForServiceAccounts", 0, {"roleID": "b"}, False),
    ],
)
def test_first_credential_waits_two_minutes_for_a_role_that_is_being_granted(reason, seconds, more, waits) -> None:
    since = NOW - timedelta(seconds=seconds)
    condition = {"type": "AssignmentReady", "reason": reason, "lastTransitionTime": since.isoformat()}
    references = {"role": [assignment("member", roleID="a"), assignment("reader", conditions=[condition], **more)]}
    verdict = order_kind.check_references(inputs(), references, NOW)
    assert (verdict and verdict.until) == (since + timedelta(minutes=2) if waits else None)


@pytest.mark.parametrize("message", ["unassigned role", "Could not find role"])
def test_credential_fails_if_keystone_rejects_one_of_its_roles(message: str) -> None:
    rejected = unreported(credential(1, RESTRICTED), retrying(message))
    assert (
        restriction_imports.check_missing_role(generations(NONE, rejected, series=RESTRICTED), 1).phase is Phase.FAILED
    )
    assert not restriction_imports.check_missing_role(
        generations(NONE, reporting(rejected, retrying()), series=RESTRICTED), 1
    )


def test_successor_records_the_current_roles_only_while_keystone_rejects_it() -> None:
    issued = annotated(credential(2, RESTRICTED), {ROLES: "b"})
    assert not restriction_imports.update_annotations(generations(FIRST, issued, series=RESTRICTED))
    rejected = unreported(issued, retrying("unassigned role"))
    (retry,) = restriction_imports.update_annotations(generations(FIRST, rejected, series=RESTRICTED))
    assert retry.body["metadata"]["annotations"][ROLES] == "a"


def test_only_a_granted_role_is_a_reason_to_retry_a_rejected_password() -> None:
    for status in ("True", "False"):
        ready = {"type": "AssignmentReady", "status": status, "lastTransitionTime": NOW.isoformat()}
        assert bool(order_kind.role_grant_times([assignment("member", conditions=[ready])])) is (status == "True")


DAILY = {"interval": "24h", "gracePeriod": "1h"}


def test_credential_is_due_after_its_interval_although_its_roles_are_unchanged() -> None:
    series = replace(SERIES, schedule=Schedule.model_validate(DAILY))
    old = FIRST.model_copy(update={"last_rotation": ago(25 * 3600)})
    assert generations(old, ONE, delivered(1), series=series).is_due
    assert not generations(FIRST, ONE, delivered(1), series=series).is_due


def test_grace_period_gets_an_end_if_the_status_has_none() -> None:
    status = IN_GRACE.model_copy(update={"previous_delete_at": None})
    recovered = generations(status, ONE, TWO, delivered(2)).with_recovered_status()
    assert recovered.status.previous_delete_at == NOW + SERIES.schedule.grace_period


def test_password_interval_counts_from_the_last_rotation() -> None:
    account = ACCOUNT.model_validate(
        {**ACCOUNT.model_dump(by_alias=True), "rotation": {"mode": "Scheduled", "interval": "24h"}}
    )
    status = AccountStatus(password_generation=2, last_password_rotation=NOW.isoformat())
    assert password.next_rotation(account, status, aged(USER, 100 * 3600)) > NOW


def test_due_password_rotation_delays_a_new_credential_only_for_a_limited_time() -> None:
    login = replace(LOGIN, password=PasswordState.DUE)
    for age, is_created in ((0, False), (86400, True)):
        state = seen(OFFERED, ONE, VALUES[0], aged(VALUES[1], age), delivered(1))
        decision = decide_credentials(replace(SERIES, spec_generation=2), FIRST, login, REPORTING, state)
        assert ((WriteOperation.CREATE, "credential-v2") in writes(decision)) is is_created


def test_due_password_rotation_delays_a_revocation_only_for_a_limited_time() -> None:
    login = replace(LOGIN, password=PasswordState.DUE)
    status = FIRST.model_copy(update={"generation": 2, "id": "id-2"})
    for age, is_withdrawn in ((0, True), (86400, False)):
        state = seen(OFFERED, with_meta(ONE, deletion_timestamp=ago(age)), TWO, *VALUES[:2], delivered(2))
        decision = decide_credentials(SERIES, status, login, REPORTING, state)
        assert (WITHDRAW[0] in writes(decision)) is is_withdrawn


def test_superseded_credential_does_not_show_a_dropped_restriction() -> None:
    credentials = {1: annotated(managed(KORC_APPLICATION_CREDENTIAL, "credential"), {ORDER_GENERATION: "4"})}
    terms = SimpleNamespace(restriction=Restriction((), (), 4))
    assert was_restriction_pruned(SimpleNamespace(terms=terms, credentials=credentials, live=1))
    assert not was_restriction_pruned(SimpleNamespace(terms=terms, credentials=credentials, live=2))


def test_import_of_a_service_is_reused_only_if_it_is_current_and_stays() -> None:
    def is_reused(child: Child) -> bool:
        credential = managed(
            KORC_APPLICATION_CREDENTIAL, "credential", accessRules=[{"serviceRef": child.metadata.name}]
        )
        imports = Restriction((), [SimpleNamespace(service="compute")], 1).imports(CHILDREN, 2, credential, seen(child))
        return imports.services["compute"]["metadata"]["name"] == child.metadata.name

    service = imported(KORC_SERVICE, "allowed-old", type="compute")
    assert is_reused(service)
    assert not is_reused(deleting(service))
    assert not is_reused(reporting(service, OUTDATED))
