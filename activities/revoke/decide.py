"""Decides when a revoke request enters its next phase, and what it reports.

    revoke   Taking -> Taken
    --undo   GivingBack -> Restoring -> Restored

A *pass* is one execution of the revoke request's activity over all orders of the namespace.

A step that started before `revoke` may still write, until its order reports `AccessRevoked`. So Taking and
GivingBack last until a pass finds nothing to do after all orders have reported that. In Restoring the orders are
reconciled again, and replace their revoked credentials as they would replace lost ones.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime

from activities.api.kubernetes.meta import Condition, Meta
from activities.api.orders.conditions import READY
from activities.api.orders.declaration import OrderKind
from activities.api.orders.gates import ACCESS_REVOKED, GateFailure
from activities.api.orders.identity import OrderRef
from activities.api.orders.references import Spec
from activities.api.planes.controlplane import PAUSED, ControlPlane, is_paused
from activities.api.revoke.request import (
    WHOLE_ORDER,
    AccessEntry,
    RevokePhase,
    RevokeReport,
    RevokeRequest,
    project_entry,
    spec_version,
    take_within,
)
from activities.keystone.membership import DUPLICATE_ROLE

REFUSED_SECONDS = 45.0
"""How long to wait for the orders to report the revoke request. A running step finishes sooner, even with retries."""
RESTORED_SECONDS = 180.0
"""How long the orders have to become Ready."""
KEPT_SECONDS = 60.0
"""How long the last report of an undo stays, for the command to read it."""
FIRST_PAUSE = 0.5

_LONGEST_PAUSE = 60.0
"""Passes are repeated at least this often, because no event shows that OpenBao or a database is back."""
_SAME_FAULT_SECONDS = 15.0
"""How long an undo waits for an order with a fault that is expected to stay. It may still be on its way to Ready."""
_NOT_ALLOWED = "NotAllowed"
"""The suffix of the reasons which report that a ControlPlane does not allow something, such as a Keystone role."""
_ALL_KINDS = "all kinds"
_ORDERS = "the orders"
_MOST_RECORDED_BYTES = 48 * 1024
"""The limit for each list of orders on the Lease. It is enough for about a thousand."""
_RECORDABLE = re.compile("[!-~]{1,200}")
_MOST_PROJECTS = 300


@dataclass(frozen=True)
class TenantOrder:
    """An order in the locked-out namespace, with its ControlPlane and conditions. It is not being deleted.

    had_role  it is a KeystoneRoleAssignment whose status has the ids of a grant
    """

    kind: OrderKind
    ref: OrderRef
    plane: ControlPlane
    meta: Meta
    spec: Spec
    conditions: tuple[Condition, ...]
    had_role: bool

    @property
    def title(self) -> str:
        return f"{self.ref.kind} {self.ref.name}"

    @property
    def referenced_orders(self) -> set[str]:
        """The titles of the orders that its spec names, such as its user."""
        named = (reference for reference in self.kind.references if not reference.target_fields)
        return {f"{reference.target.kind} {reference.source_key(self.ref.name, self.spec)[0]}" for reference in named}

    @property
    def version(self) -> str:
        return spec_version(self.meta.uid, self.meta.generation)

    @property
    def paused(self) -> bool:
        return is_paused(self.meta.annotations)

    @property
    def frozen_by(self) -> GateFailure | None:
        return self.kind.check_assignment(self.ref, self.plane.key, self.plane)

    @property
    def reports_revoke(self) -> bool:
        return any(condition.reason == ACCESS_REVOKED for condition in self.conditions)

    @property
    def lacks_consent(self) -> bool:
        return any(condition.reason.endswith(_NOT_ALLOWED) for condition in self.own_conditions)

    @property
    def is_duplicate(self) -> bool:
        return any(condition.reason == DUPLICATE_ROLE for condition in self.own_conditions)

    @property
    def own_conditions(self) -> list[Condition]:
        """Returns the kind's conditions that concern access. `Ready` sums them up, and quotas grant none."""
        types = [condition.type for condition in self.kind.conditions if not condition.on_request]
        return [condition for condition in self.conditions if condition.type in types and condition.type != READY]

    @property
    def unmet_condition(self) -> Condition | None:
        return next((condition for condition in self.own_conditions if condition.status != "True"), None)

    @property
    def is_provisioned(self) -> bool:
        """True if all of the order's conditions except `Ready` are True for its current spec.

        `Ready` is ignored because a paused order is never Ready, even if it has everything that it ordered.
        """
        conditions = self.own_conditions
        if not conditions or self.unmet_condition is not None:
            return False
        return all(condition.observed_generation == self.meta.generation for condition in conditions)

    @property
    def fault_key(self) -> str:
        """Returns `<uid>/<reason>`, by which an undo recognizes a fault that the order had before `revoke`."""
        unmet = self.unmet_condition
        reason = unmet.reason if unmet else ""
        return f"{self.meta.uid}/{reason}"

    @property
    def cause(self) -> str:
        unmet = self.unmet_condition
        if unmet is None or self.reports_revoke:
            return "it has not been reconciled yet"
        return f"{unmet.reason}: {unmet.message}"

    def is_created_after(self, moment: datetime) -> bool:
        created = self.meta.creation_timestamp
        return created is not None and created > moment


@dataclass(frozen=True)
class Tenant:
    """The namespace's orders that name one of the ControlPlanes.

    read_error  the error if its cluster could not be read
    read_at     when they were read, if that may have been long before the decision
    """

    orders: tuple[TenantOrder, ...] = ()
    read_error: str = ""
    read_at: datetime | None = None


def starting_report(revoke_request: RevokeRequest, now: datetime) -> RevokeReport:
    """Returns the report that a pass starts from: the last one without its error, or a new one."""
    if revoke_request.report is None:
        return RevokeReport(requested=revoke_request.requested, phase=revoke_request.phase, entered=now)
    return revoke_request.report.model_copy(update={"trouble": ""})


def complete_paused_orders(revoke_request: RevokeRequest, tenant: Tenant) -> frozenset[str]:
    """Returns the versions (uid and generation) of the paused orders that were complete when the revoke request began.

    An undo restores these orders despite their pause. The result is stored on the Lease, because the revoke request
    overwrites the conditions that show it.
    """
    if revoke_request.undo:
        return revoke_request.intact
    versions = sorted(order.version for order in tenant.orders if order.paused and order.is_provisioned)
    return _recorded([*sorted(revoke_request.intact), *versions])


def preexisting_faults(revoke_request: RevokeRequest, tenant: Tenant) -> frozenset[str]:
    """Returns the `fault_key` of each order that was not complete before `revoke`.

    An undo does not wait for such an order to become Ready if it reports the same reason again.
    """
    if revoke_request.unready is not None:
        # Keep the first recorded value, because later passes no longer see the orders' status from before `revoke`.
        return revoke_request.unready
    faults = sorted(order.fault_key for order in tenant.orders if not order.is_provisioned and not order.reports_revoke)
    return _recorded(faults)


def _recorded(entries: Iterable[str]) -> frozenset[str]:
    """Returns the entries that fit on the Lease. A tenant chooses their text, and must not make that write fail."""
    return frozenset(take_within(_MOST_RECORDED_BYTES, filter(_RECORDABLE.fullmatch, dict.fromkeys(entries)), str))


def disabled_projects(revoke_request: RevokeRequest, accesses: Sequence[AccessEntry]) -> frozenset[str]:
    """Returns the Lease's list of disabled projects, extended by those that this pass has disabled."""
    entries = [project_entry(access) for access in accesses if access.project_id]
    return frozenset(list(dict.fromkeys([*sorted(revoke_request.projects), *entries]))[:_MOST_PROJECTS])


def report_after_revoking(
    report: RevokeReport, accesses: Sequence[AccessEntry], tenant: Tenant, now: datetime
) -> RevokeReport:
    """Returns the report after a pass that revokes access. `tenant` must have been read before that pass."""
    # Once access is revoked, stop waiting for orders to report it. An order that is created later never runs a step.
    waits = [] if report.phase is RevokePhase.TAKEN else _orders_not_yet_stopped(tenant, report, now)
    entries = [*accesses, *waits]
    phase = RevokePhase.TAKING if any(entry.pending for entry in entries) else RevokePhase.TAKEN
    return _enter_phase(report, phase, now).listing(entries)


def report_after_enabling(
    revoke_request: RevokeRequest, report: RevokeReport, accesses: Sequence[AccessEntry], tenant: Tenant, now: datetime
) -> RevokeReport:
    """Returns the report after a pass that restores access."""
    # Wait until every order reports the revoke request. Otherwise, a stale Ready status would look like restored
    # access.
    waits = [wait for wait in _orders_not_yet_stopped(tenant, report, now) if wait.pending]
    entries = [*accesses, *_projects_without_child(revoke_request, accesses), *waits]
    phase = RevokePhase.GIVING_BACK if any(entry.pending for entry in entries) else RevokePhase.RESTORING
    return _enter_phase(report, phase, now).listing(entries)


def report_after_restoring(
    revoke_request: RevokeRequest, report: RevokeReport, tenant: Tenant, now: datetime
) -> RevokeReport:
    """Returns the report while the orders become Ready again. It has the earlier entries, and one for each order."""
    entries = [entry for entry in report.accesses if entry.what not in (WHOLE_ORDER, _ORDERS)]
    unusable_orders = {entry.order for entry in entries if entry.final}
    # These orders cannot restore their access, because the ControlPlane no longer allows it.
    unusable_orders |= {order.title for order in tenant.orders if order.lacks_consent}
    orders = [
        _entry_after_undo(revoke_request, order, unusable_orders, _seconds_in_phase(report, now))
        for order in tenant.orders
    ]
    if tenant.read_error:
        orders.append(
            _cluster_wide_entry(
                f"the orders' credentials will be replaced once their cluster is reachable: {tenant.read_error}"
            )
        )
    if _seconds_in_phase(report, now) > RESTORED_SECONDS:
        # The undo has timed out. Stop waiting for the orders that are still not Ready, and report their causes.
        orders = [entry.model_copy(update={"final": not entry.done}) for entry in orders]
    phase = RevokePhase.RESTORING if any(entry.pending for entry in orders) else RevokePhase.RESTORED
    return _enter_phase(report, phase, now).listing([*entries, *orders])


def report_without_plane(revoke_request: RevokeRequest, report: RevokeReport, now: datetime) -> RevokeReport:
    """Returns the report for a namespace without a ControlPlane, whose servers and credentials are then unknown.

    The request still applies to a ControlPlane that is created there later.
    """
    message = f"namespace {revoke_request.plane_namespace} has no ControlPlane"
    if report.phase is RevokePhase.GIVING_BACK:
        # The undo must not finish, because that deletes the Lease while users may still be disabled.
        return report.model_copy(update={"trouble": message})
    entry = AccessEntry(order=_ALL_KINDS, what="all access", final=True, message=message)
    return _enter_phase(report, RevokePhase.RESTORED if revoke_request.undo else RevokePhase.TAKEN, now).listing(
        [entry]
    )


def is_expired(report: RevokeReport, now: datetime) -> bool:
    return report.phase is RevokePhase.RESTORED and _seconds_in_phase(report, now) >= KEPT_SECONDS


def seconds_until_next_pass(report: RevokeReport, now: datetime) -> float | None:
    """Returns the seconds until the next pass, or None if no further pass is needed."""
    if report.phase is RevokePhase.RESTORED:
        return KEPT_SECONDS
    if report.phase is RevokePhase.TAKEN and not report.trouble:
        return None
    # Increase the delay the longer the phase lasts, because each pass costs Temporal actions.
    return min(max(FIRST_PAUSE, _seconds_in_phase(report, now) / 10), _LONGEST_PAUSE)


def _orders_not_yet_stopped(tenant: Tenant, report: RevokeReport, now: datetime) -> list[AccessEntry]:
    """Returns a report entry for each order that has not reported the revoke request yet, and so may still be writing.

    Frozen orders are left out, because they run no steps. Once the phase has lasted `REFUSED_SECONDS`, the entries
    are no longer pending.
    """
    # Measure the timeout up to when the orders were read, so that a slow pass does not make them look late.
    is_late = _seconds_in_phase(report, tenant.read_at or now) > REFUSED_SECONDS
    if tenant.read_error:
        # The orders cannot be read, so rely on the timeout. That is safe, because a step must read its order before it
        # writes.
        entry = _cluster_wide_entry(f"the orders' status may not show that access is revoked: {tenant.read_error}")
        return [entry.model_copy(update={"done": is_late})]
    silent = [order for order in tenant.orders if not order.reports_revoke and not order.frozen_by]
    if is_late:
        # Ignore orders that were created during this phase, because they never run a step.
        silent = [order for order in silent if not order.is_created_after(report.entered)]
    message = f"the order has not reported {ACCESS_REVOKED} yet, so a reconciliation in progress may still make changes"
    # The administrator of a target cluster decides what its orders report, so their silence is no failure there. If a
    # step does write late, the event of its child causes another pass.
    return [
        AccessEntry(
            order=order.title,
            what=WHOLE_ORDER,
            done=is_late and bool(order.ref.cluster),
            final=is_late and not order.ref.cluster,
            message=message,
        )
        for order in silent
    ]


def _projects_without_child(revoke_request: RevokeRequest, accesses: Sequence[AccessEntry]) -> list[AccessEntry]:
    """Returns an entry for each project that `revoke` has disabled, and that a pass of the undo has not found."""
    found = {access.project_id for access in accesses}
    unfinished = {access.order for access in accesses if access.pending}
    return [
        AccessEntry(
            order=order,
            what=f"project {project_id}",
            final=True,
            message="The project's order was deleted while access was revoked. If the project was retained, it is"
            f" still disabled. To enable it, run `openstack project set --enable {project_id}`",
        )
        for project_id, order in revoke_request.disabled_projects.items()
        if project_id not in found and order not in unfinished
    ]


def _entry_after_undo(
    revoke_request: RevokeRequest, order: TenantOrder, unusable_orders: set[str], waited_seconds: float
) -> AccessEntry:
    """Returns the report's entry for one order after an undo: done, still awaited, or given up with a cause.

    unusable_orders  the titles of the orders that are not allowed, or whose user, project or endpoint the undo has not
                     enabled
    """
    entry = AccessEntry(order=order.title, what=WHOLE_ORDER)
    if order.is_provisioned:
        return entry.model_copy(update={"done": True})
    if obstacle := _why_not_restorable(revoke_request, order):
        return entry.model_copy(update={"final": True, "message": obstacle})
    if order.reports_revoke or waited_seconds <= _SAME_FAULT_SECONDS:
        return entry.model_copy(update={"message": order.cause})
    if unusable_orders & {order.title, *order.referenced_orders}:
        return entry.model_copy(update={"final": True, "message": order.cause})
    if order.fault_key in (revoke_request.unready or ()):
        if order.had_role:
            # The order had its role before `revoke`, but this fault keeps it from granting the role again. Report a
            # failure.
            return entry.model_copy(update={"final": True, "message": order.cause})
        return entry.model_copy(
            update={"done": True, "message": f"The order was not Ready before access was revoked either. {order.cause}"}
        )
    if order.is_duplicate:
        return entry.model_copy(
            update={"final": True, "message": f"Another order now manages the same role assignment. {order.cause}"}
        )
    return entry.model_copy(update={"message": order.cause})


def _why_not_restorable(revoke_request: RevokeRequest, order: TenantOrder) -> str:
    """Returns why the order cannot restore its access, such as a pause, or an empty string if it can."""
    plane = order.plane
    if gate := order.frozen_by:
        return f"{gate.reason}: {gate.message}"
    if plane.paused:
        return f"ControlPlane {plane.key} is paused. The order resumes once the annotation {PAUSED} is removed."
    if order.paused and order.version not in revoke_request.intact:
        return (
            "The order is paused, and the pause may be blocking a pending change. To resume it, run `c5c3-orders"
            f" unpause {order.ref.workflow_id}`."
        )
    return ""


def _cluster_wide_entry(message: str) -> AccessEntry:
    return AccessEntry(order=_ALL_KINDS, what=_ORDERS, message=message)


def _enter_phase(report: RevokeReport, phase: RevokePhase, now: datetime) -> RevokeReport:
    return report if phase is report.phase else report.model_copy(update={"phase": phase, "entered": now})


def _seconds_in_phase(report: RevokeReport, now: datetime) -> float:
    return (now - report.entered).total_seconds()
