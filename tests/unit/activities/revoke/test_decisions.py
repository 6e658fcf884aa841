"""A revoke request disables all that the order has created and nothing else. An undo enables only that again."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
)
from activities.api.kubernetes.meta import Condition, Meta
from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import RevokePhase, RevokeReport, RevokeRequest
from activities.api.steps.decision import WriteOperation
from activities.keystone.children.adoption import KEYSTONE_ID
from activities.keystone.deletion.revocation import REVOKES
from activities.revoke import decide
from activities.revoke.cutoffs import keystone_decisions
from activities.revoke.cutoffs.disabling import BEFORE
from activities.revoke.cutoffs.keystone_decisions import decide_endpoints, decide_project, decide_user
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    LATCHED,
    NOT_FOUND,
    ORDER,
    OTHER_ID,
    OUTDATED,
    PLANE,
    REJECTED,
    aged,
    ago,
    allowing,
    annotated,
    created,
    declaring,
    deleted,
    deleting,
    detached,
    foreign,
    found,
    imported,
    managed,
    reporting,
    retrying,
    secret,
    seen,
    succeeded,
    unreported,
    with_status,
    without_login,
    writes,
)
from tests.support.registry import REGISTRY
from tests.support.things import NOW

REVOKE_REQUEST = RevokeRequest(plane_namespace="openstack", namespace="team-a", since=NOW, requested=NOW)
UNDO = REVOKE_REQUEST.model_copy(update={"undo": True})
PASSWORD = CHILDREN.name("password-v2")
USER = found(managed(KORC_USER, "user", name="ann", passwordRef=PASSWORD), appliedPasswordRef=PASSWORD)
PROJECT = managed(KORC_PROJECT, "project", name="atlas")
ENDPOINT = managed(KORC_ENDPOINT, "endpoint", interface="public", url="https://glance")
READ_FOR = "c5c3.io/read-for-lockout"
DECIDERS = {KORC_USER: decide_user, KORC_PROJECT: decide_project, KORC_ENDPOINT: decide_endpoints}
each_kind = pytest.mark.parametrize("child", [USER, PROJECT, ENDPOINT], ids=["user", "project", "endpoint"])


def progress(child: Child, *others: Child, revoke_request: RevokeRequest = REVOKE_REQUEST) -> Any:
    return DECIDERS[child.kind](CHILDREN, revoke_request, seen(child, *others))


def revoked(child: Child) -> Child:
    disabled = found(declaring(child, enabled=False), enabled=False)
    return annotated(disabled, {BEFORE: "enabled", READ_FOR: NOW.isoformat()})


def tenant_order(status: str = "True", reason: str = "", *, paused: bool = False) -> decide.TenantOrder:
    meta = Meta(
        name="one", uid="u", generation=1, creation_timestamp=ago(900), annotations={PAUSED: "true"} if paused else {}
    )
    conditions = (Condition(type="ProjectReady", status=status, reason=reason, observed_generation=1),)
    return decide.TenantOrder(
        kind=REGISTRY[ORDER.kind],
        ref=ORDER,
        plane=allowing(),
        meta=meta,
        spec={},
        conditions=conditions,
        had_role=False,
    )


def report(phase: RevokePhase, age: float = 0, trouble: str = "") -> RevokeReport:
    return RevokeReport(requested=NOW, phase=phase, entered=ago(age), trouble=trouble)


@each_kind
def test_revoke_covers_each_resource_that_exists_or_may_still_be_created(child: Child) -> None:
    for covered in (child, reporting(child, REJECTED), unreported(child), deleting(child)):
        assert progress(covered).linger
    assert not progress(deleting(child)).writes
    assert not progress(unreported(child, REJECTED)).accesses


@each_kind
def test_revoke_leaves_foreign_and_released_resources_alone(child: Child) -> None:
    assert not progress(foreign(child)).accesses
    assert not progress(without_login(detached(child))).accesses


@each_kind
def test_undo_does_not_enable_a_resource_that_is_being_deleted(child: Child) -> None:
    assert progress(revoked(child), revoke_request=UNDO).writes
    assert not progress(deleting(revoked(child)), revoke_request=UNDO).accesses


def test_user_that_the_tenant_cannot_log_in_as_is_not_disabled() -> None:
    assert not progress(annotated(USER, {KEYSTONE_ID: OTHER_ID})).accesses
    assert not progress(declaring(USER, name="c5c3-new-1")).accesses


def test_admin_user_and_admin_project_are_never_disabled() -> None:
    unused_domain = imported(KORC_DOMAIN, "domain", name="Other")
    for child in (USER, PROJECT):
        result = progress(declaring(child, name="Admin"), unused_domain)
        assert (result.accesses[0].final, result.writes) == (True, ())


def test_revoke_is_done_only_once_korc_reports_the_disabling_of_this_request() -> None:
    user = revoked(USER)
    assert progress(user).accesses[0].done
    assert progress(reporting(user, OUTDATED)).linger
    assert progress(declaring(user, enabled=True)).linger
    assert progress(annotated(user, {READ_FOR: "earlier"})).linger
    assert progress(annotated(user, {BEFORE: ""})).linger
    assert progress(annotated(USER, {BEFORE: f"gone {OTHER_ID}"})).linger


def test_revoke_gives_up_only_if_keystone_rejects_the_change() -> None:
    user = found(revoked(USER), enabled=True)
    assert progress(reporting(user, REJECTED)).accesses[0].final
    assert progress(reporting(user, LATCHED)).linger


def test_only_an_interrupted_undo_is_disabled_without_an_import() -> None:
    enabling = reporting(annotated(USER, {BEFORE: "enabled"}), OUTDATED)
    assert writes(progress(enabling)) == [(WriteOperation.PATCH, "user")]
    for user in (reporting(enabling, succeeded()), reporting(USER, OUTDATED), declaring(enabling, enabled=False)):
        assert writes(progress(user)) == [(WriteOperation.CREATE, "user-lockout-probe")]


def test_resource_whose_id_cannot_be_imported_is_written_directly() -> None:
    project = with_status(PROJECT, id="no-uuid")
    assert (
        writes(progress(project))
        == writes(progress(revoked(project), revoke_request=UNDO))
        == [(WriteOperation.PATCH, "project")]
    )


def test_revoke_retries_a_creation_only_if_korc_cannot_adopt() -> None:
    tagged = declaring(PROJECT, tags=["c5c3-order-1"])
    assert writes(progress(unreported(tagged, LATCHED))) == [(WriteOperation.UNLATCH, "project")]
    assert not progress(unreported(tagged)).writes
    assert not progress(unreported(PROJECT, LATCHED)).writes
    assert writes(progress(unreported(ENDPOINT, LATCHED))) == [(WriteOperation.PATCH, "endpoint")]
    assert writes(progress(unreported(revoked(ENDPOINT), LATCHED))) == [(WriteOperation.UNLATCH, "endpoint")]


def test_revoke_disables_an_endpoint_whose_creation_korc_is_retrying() -> None:
    retrying = ({"type": "Progressing", "status": "True", "reason": "TransientError", "message": "EOF"},)
    assert writes(progress(unreported(ENDPOINT, retrying))) == [(WriteOperation.PATCH, "endpoint")]
    assert not progress(unreported(revoked(ENDPOINT), retrying)).writes


def test_revoke_wakes_korc_while_it_pauses_between_attempts_to_create_an_endpoint() -> None:
    failing = ({**retrying()[0], "lastTransitionTime": (NOW - timedelta(minutes=5)).isoformat()},)
    assert writes(progress(unreported(revoked(ENDPOINT), failing))) == [(WriteOperation.WAKE, "endpoint")]


def test_revoke_records_that_an_administrator_has_disabled_the_user() -> None:
    (probe,) = created(progress(USER))
    disabled = reporting(found(USER, enabled=False), LATCHED)
    for user in (
        annotated(USER, {BEFORE: "enabled"}),
        declaring(disabled, enabled=False),
        annotated(disabled, {BEFORE: "unknown"}),
    ):
        change = progress(user, found(probe, enabled=False)).writes[0].body
        assert (change["metadata"]["annotations"][BEFORE], change["spec"]["resource"]) == (
            "disabled",
            {"enabled": False},
        )


def test_unreadable_user_is_disabled_after_a_wait_but_a_project_is_not() -> None:
    def with_id_only(child: Child, age: float) -> Any:
        (probe,) = created(progress(child))
        return progress(child, aged(reporting(probe, (), resource={}), age))

    assert not with_id_only(USER, 0).writes
    assert with_id_only(USER, 20).writes[0].body["metadata"]["annotations"][BEFORE] == "unknown"
    assert not with_id_only(PROJECT, 20).writes


def test_revoke_keeps_the_administrators_tags() -> None:
    for project in (PROJECT, reporting(revoked(PROJECT), NOT_FOUND, resource={})):
        (probe,) = created(progress(project))
        assert progress(project, found(probe, tags=["gold"])).writes[0].body["spec"]["resource"]["tags"] == ["gold"]


def test_revoke_deletes_only_its_own_probes() -> None:
    (probe,) = created(progress(USER))
    assert deleted(progress(revoked(USER), probe)) == ["user-lockout-probe"]
    assert not progress(revoked(USER), foreign(probe)).writes


def test_undo_keeps_its_record_until_the_project_is_enabled() -> None:
    enabled = annotated(PROJECT, {BEFORE: "enabled"})
    assert writes(progress(enabled, revoke_request=UNDO)) == [(WriteOperation.PATCH, "project")]
    assert not progress(found(enabled, enabled=False), revoke_request=UNDO).writes
    assert not progress(PROJECT, revoke_request=UNDO).accesses
    assert progress(declaring(PROJECT, enabled=False), revoke_request=UNDO).accesses[0].final


def test_undo_enables_a_user_only_once_keystone_has_a_new_password() -> None:
    user, new = revoked(USER), annotated(secret("password-v2"), {"c5c3.io/made-by-undo": NOW.isoformat()})
    reading = [(WriteOperation.CREATE, "user-lockout-probe")]
    assert writes(progress(user, new, revoke_request=UNDO)) == reading
    assert writes(progress(user, secret("password-v2"), revoke_request=UNDO)) == [
        (WriteOperation.CREATE, "password-v3")
    ]
    assert deleted(progress(user, new, secret("password-v1"), revoke_request=UNDO)) == ["password-v1"]
    old = CHILDREN.name("password-v1")
    assert not progress(found(user, appliedPasswordRef=old), new, revoke_request=UNDO).writes
    assert not progress(found(declaring(user, passwordRef=old), appliedPasswordRef=""), new, revoke_request=UNDO).writes
    assert not progress(USER, revoke_request=UNDO).writes
    assert writes(progress(reporting(user, NOT_FOUND), revoke_request=UNDO)) == reading
    assert writes(progress(reporting(USER, NOT_FOUND), revoke_request=UNDO)) == reading


def test_roles_on_projects_are_revoked_unless_the_user_is_in_doubt() -> None:
    assignment = managed(KORC_ROLE_ASSIGNMENT, "assignment", projectRef="project")
    vanished = reporting(USER, NOT_FOUND)
    assert not keystone_decisions.decide_roles(CHILDREN, seen(assignment, vanished)).writes
    for user in (USER, detached(vanished), annotated(vanished, {BEFORE: f"gone {ID}"})):
        assert keystone_decisions.decide_roles(CHILDREN, seen(assignment, user)).writes
    on_domain = managed(KORC_ROLE_ASSIGNMENT, "assignment", domainRef="domain")
    assert not keystone_decisions.decide_roles(
        CHILDREN, seen(on_domain, imported(KORC_ROLE, "role", name="member"))
    ).writes


def test_credentials_are_revoked_and_confirmed_without_the_users_password() -> None:
    credential = managed(KORC_APPLICATION_CREDENTIAL, "credential-v1", userRef="user")
    record = annotated(imported(KORC_PROJECT, "credential-v1-probe"), {REVOKES: "{}"})
    assert keystone_decisions.decide_credentials(CHILDREN, seen(credential)).linger
    assert keystone_decisions.decide_credentials(CHILDREN, seen(record)).linger


def test_undo_overrides_a_pause_only_for_an_order_that_was_complete() -> None:
    paused = tenant_order(paused=True)
    not_ready = Condition(type="Ready", status="False")
    assert decide.complete_paused_orders(
        REVOKE_REQUEST, decide.Tenant(orders=(replace(paused, conditions=(*paused.conditions, not_ready)),))
    )
    assert not decide.complete_paused_orders(UNDO, decide.Tenant(orders=(paused,)))
    for other in (tenant_order(), tenant_order("False", paused=True), replace(paused, conditions=())):
        assert not decide.complete_paused_orders(REVOKE_REQUEST, decide.Tenant(orders=(other,)))


def test_access_is_not_reported_as_taken_while_an_order_may_still_write() -> None:
    def phase(age: float, **tenant: Any) -> RevokePhase:
        return decide.report_after_revoking(report(RevokePhase.TAKING, age), [], decide.Tenant(**tenant), NOW).phase

    assert phase(0, orders=(tenant_order(),)) is phase(0, read_error="timeout") is RevokePhase.TAKING
    assert phase(60, orders=(tenant_order(),), read_at=ago(50)) is RevokePhase.TAKING
    assert phase(60, orders=(tenant_order(),)) is phase(60, read_error="timeout") is RevokePhase.TAKEN


def test_revoke_stays_closed_without_a_plane() -> None:
    assert decide.report_without_plane(REVOKE_REQUEST, report(RevokePhase.TAKING), NOW).phase is RevokePhase.TAKEN
    assert decide.report_without_plane(UNDO, report(RevokePhase.RESTORING), NOW).phase is RevokePhase.RESTORED


def test_passes_continue_until_the_access_is_taken_without_an_error() -> None:
    assert decide.seconds_until_next_pass(report(RevokePhase.TAKEN), NOW) is None
    assert decide.seconds_until_next_pass(report(RevokePhase.TAKEN, trouble="timeout"), NOW)
    assert decide.seconds_until_next_pass(report(RevokePhase.TAKING), NOW)
    assert not decide.is_expired(report(RevokePhase.RESTORED), NOW)


def test_revoke_records_only_a_project_that_it_has_disabled() -> None:
    assert progress(revoked(PROJECT)).accesses[0].project_id == ID
    assert not progress(annotated(revoked(PROJECT), {BEFORE: "disabled"})).accesses[0].project_id


def test_revoke_retries_after_an_outage_but_does_not_interrupt_korc() -> None:
    user = found(revoked(USER), enabled=True)
    assert writes(progress(reporting(user, LATCHED))) == [(WriteOperation.UNLATCH, "user")]
    busy = reporting(annotated(user, {READ_FOR: "earlier"}), retrying())
    assert not progress(busy, *created(progress(busy))).writes


def test_order_that_never_reports_revoke_is_listed_and_does_not_reopen_it() -> None:
    old = tenant_order()
    new = replace(old, meta=old.meta.model_copy(update={"creation_timestamp": NOW}))
    tenant = decide.Tenant(orders=(old, new))
    assert len(decide.report_after_revoking(report(RevokePhase.TAKING, 10), [], tenant, NOW).accesses) == 2
    assert len(decide.report_after_revoking(report(RevokePhase.TAKING, 60), [], tenant, NOW).accesses) == 1
    assert decide.report_after_revoking(report(RevokePhase.TAKEN), [], tenant, NOW).phase is RevokePhase.TAKEN


def test_undo_waits_only_for_orders_that_can_restore_their_access() -> None:
    def waits(*orders: decide.TenantOrder, undo: RevokeRequest = UNDO, unread: str = "") -> bool:
        after = decide.report_after_restoring(undo, report(RevokePhase.RESTORING), decide.Tenant(orders, unread), NOW)
        return after.phase is RevokePhase.RESTORING

    waiting, paused = tenant_order("False"), tenant_order("False", paused=True)
    assert waits(waiting)
    assert waits(unread="timeout")
    assert waits(paused, undo=UNDO.model_copy(update={"intact": {paused.version}}))
    assert not waits(
        paused, replace(waiting, plane=PLANE), replace(waiting, plane=annotated(allowing(), {PAUSED: "true"}))
    )
    assert (REVOKE_REQUEST.phase, UNDO.phase) == (RevokePhase.TAKING, RevokePhase.GIVING_BACK)


def test_repeated_revoke_skips_the_write_to_the_spec_only_for_a_latched_child() -> None:
    def writes_spec(user: Child) -> bool:
        (probe,) = created(progress(user))
        return "spec" in progress(user, found(probe, name="ann", enabled=False)).writes[0].body

    user = annotated(revoked(USER), {READ_FOR: "earlier"})
    assert writes_spec(user)
    assert not writes_spec(reporting(user, LATCHED))


def phase_of_undo(before: decide.TenantOrder, after: decide.TenantOrder, age: float = 120) -> RevokePhase:
    undo = UNDO.model_copy(
        update={"unready": decide.preexisting_faults(REVOKE_REQUEST, decide.Tenant(orders=(before,)))}
    )
    return decide.report_after_restoring(
        undo, report(RevokePhase.RESTORING, age), decide.Tenant(orders=(after,)), NOW
    ).phase


def test_undo_excuses_only_the_fault_from_before_revoke() -> None:
    failed = tenant_order("False", "Collision")
    assert phase_of_undo(failed, failed) is RevokePhase.RESTORED
    assert phase_of_undo(failed, tenant_order("False", "Waiting")) is RevokePhase.RESTORING
    assert phase_of_undo(tenant_order(), tenant_order("False")) is RevokePhase.RESTORING


def test_undo_does_not_wait_for_quotas() -> None:
    order = tenant_order()
    failing = Condition(type="QuotasReady", status="False", reason="QuotasError", observed_generation=1)
    assert phase_of_undo(order, replace(order, conditions=(*order.conditions, failing))) is RevokePhase.RESTORED


def test_undo_gives_an_order_time_to_recover_from_an_earlier_fault() -> None:
    waiting = tenant_order("False", "Waiting")
    assert phase_of_undo(waiting, waiting, age=0) is RevokePhase.RESTORING
