"""When a lockout enters its next phase.

    revoke   Taking -> Taken
    --undo   GivingBack -> Restoring -> Restored

A step of an order that was admitted before the lockout may still write. An order's steps have ended once it reports
`AccessRevoked`. So Taking and GivingBack last until a pass finds nothing to do after all orders have reported that.

In Restoring the gate is open, and the orders replace their credentials as they replace lost ones.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from workflows.api.controlplane import PAUSED, ControlPlane
from workflows.api.lockout import WHOLE_ORDER, Access, Lockout, Phase, Report, version_of
from workflows.api.meta import Condition, Meta
from workflows.declaration.kind import OrderKind
from workflows.reconcile.conditions import READY
from workflows.reconcile.gates import ACCESS_REVOKED, Gate
from workflows.reconcile.order import OrderRef

REFUSED_SECONDS = 45.0
"""How long the orders have to report the lockout. A step that has begun ends sooner, with all its retries."""
RESTORED_SECONDS = 180.0
"""How long the orders have to become Ready."""
KEPT_SECONDS = 60.0
"""How long the last report of an undo stays, for the command to read it."""
FIRST_PAUSE = 0.5

_LONGEST_PAUSE = 60.0
"""No event shows that OpenBao or a database is back."""
_SAME_FAULT_SECONDS = 15.0
"""An order may pass its former reason on the way to Ready, as when it waits for its user."""
_ALL_KINDS = "all kinds"
_ORDERS = "the orders"
_MOST_RECORDED = 1000
"""Bounds the size of the Lease."""


@dataclass(frozen=True)
class Order:
    """An order of the namespace that is not being deleted."""

    kind: OrderKind
    ref: OrderRef
    plane: ControlPlane
    meta: Meta
    conditions: tuple[Condition, ...]

    @property
    def title(self) -> str:
        return f"{self.ref.kind} {self.ref.name}"

    @property
    def version(self) -> str:
        return version_of(self.meta.uid, self.meta.generation)

    @property
    def paused(self) -> bool:
        return self.meta.annotations.get(PAUSED) == "true"

    @property
    def frozen_by(self) -> Gate | None:
        return self.kind.consent(self.ref, self.plane.key, self.plane)

    @property
    def refused(self) -> bool:
        return any(each.reason == ACCESS_REVOKED for each in self.conditions)

    @property
    def own_conditions(self) -> list[Condition]:
        return [each for each in self.conditions if each.type in self.kind.condition_types and each.type != READY]

    @property
    def complete(self) -> bool:
        """True if the order has all that its spec asks for. A paused order can, although it is never Ready."""
        own = self.own_conditions
        return bool(own) and all(
            each.status == "True" and each.observed_generation == self.meta.generation for each in own
        )

    @property
    def fault(self) -> str:
        """Identifies the order, and the reason for which it is not complete."""
        reason = next((each.reason for each in self.own_conditions if each.status != "True"), "")
        return f"{self.meta.uid}/{reason}"

    @property
    def cause(self) -> str:
        unmet = next((each for each in self.own_conditions if each.status != "True"), None)
        if unmet is None or self.refused:
            return "it has not been reconciled yet"
        return f"{unmet.reason}: {unmet.message}"


@dataclass(frozen=True)
class Tenant:
    """The namespace's orders that name one of the planes. `unread` is the error if its cluster could not be read."""

    orders: tuple[Order, ...] = ()
    unread: str = ""


def begun(lockout: Lockout, now: datetime) -> Report:
    """The report that a pass starts from."""
    if lockout.report is None:
        return Report(requested=lockout.requested, phase=lockout.phase, entered=now)
    return lockout.report.model_copy(update={"trouble": ""})


def intact(lockout: Lockout, tenant: Tenant) -> frozenset[str]:
    """Adds the paused orders that are complete. Their status shows that only until they report the lockout."""
    if lockout.undo:
        return lockout.intact
    found = sorted(each.version for each in tenant.orders if each.paused and each.complete)
    return frozenset([*lockout.intact, *found][:_MOST_RECORDED])


def unready(lockout: Lockout, tenant: Tenant) -> frozenset[str]:
    """The faults that orders had before the lockout, and that an undo does not wait for. The first pass sees them."""
    if lockout.unready is not None:
        return lockout.unready
    faults = sorted(each.fault for each in tenant.orders if not (each.complete or each.refused))
    return frozenset(faults[:_MOST_RECORDED])


def after_taking(report: Report, accesses: Sequence[Access], tenant: Tenant, now: datetime) -> Report:
    """`tenant` was read before the pass that returned `accesses`."""
    # An order that is created later is refused from its start, and must not reopen the phase.
    waits = [] if report.phase is Phase.TAKEN else _unrefused(tenant, _age(report, now))
    entries = [*accesses, *waits]
    phase = Phase.TAKING if any(each.pending for each in entries) else Phase.TAKEN
    return _entering(report, phase, now).listing(entries)


def after_giving_back(report: Report, accesses: Sequence[Access], tenant: Tenant, now: datetime) -> Report:
    """The orders' status has to show the lockout first, or a status from before it would count as restored."""
    entries = [*accesses, *(each for each in _unrefused(tenant, _age(report, now)) if each.pending)]
    phase = Phase.GIVING_BACK if any(each.pending for each in entries) else Phase.RESTORING
    return _entering(report, phase, now).listing(entries)


def after_restoring(lockout: Lockout, report: Report, tenant: Tenant, now: datetime) -> Report:
    """Keeps the entries of the phase before, and adds one for each order."""
    entries = [each for each in report.accesses if each.what not in (WHOLE_ORDER, _ORDERS)]
    orders = [_restored(lockout, order, _age(report, now)) for order in tenant.orders]
    if tenant.unread:
        orders.append(_of_cluster(f"they replace their credentials once their cluster is reached: {tenant.unread}"))
    if _age(report, now) > RESTORED_SECONDS:
        orders = [each.model_copy(update={"final": not each.done}) for each in orders]
    phase = Phase.RESTORING if any(each.pending for each in orders) else Phase.RESTORED
    return _entering(report, phase, now).listing([*entries, *orders])


def without_plane(lockout: Lockout, report: Report, now: datetime) -> Report:
    """Without the plane, neither its servers nor their logins are known. A lockout holds for a re-created plane."""
    message = f"namespace {lockout.plane_namespace} has no ControlPlane"
    entry = Access(order=_ALL_KINDS, what="all access", final=True, message=message)
    return _entering(report, Phase.RESTORED if lockout.undo else Phase.TAKEN, now).listing([entry])


def is_expired(report: Report, now: datetime) -> bool:
    return report.phase is Phase.RESTORED and _age(report, now) >= KEPT_SECONDS


def pause(report: Report, now: datetime) -> float | None:
    """The seconds until the next pass. They grow with the phase's age, because each pass costs Temporal actions."""
    if report.phase is Phase.RESTORED:
        return KEPT_SECONDS
    if report.phase is Phase.TAKEN and not report.trouble:
        return None
    return min(max(FIRST_PAUSE, _age(report, now) / 10), _LONGEST_PAUSE)


def _unrefused(tenant: Tenant, waited: float) -> list[Access]:
    """The orders that may still have a step running. A frozen order's steps stop by themselves."""
    is_late = waited > REFUSED_SECONDS
    if tenant.unread:
        # No step begins to write unless it has read its order, so the wait is enough.
        entry = _of_cluster(f"their status may not show the lockout: {tenant.unread}")
        return [entry.model_copy(update={"done": is_late})]
    message = f"it has not reported {ACCESS_REVOKED} yet, so one of its steps may still write"
    return [
        Access(order=order.title, what=WHOLE_ORDER, final=is_late, message=message)
        for order in tenant.orders
        if not (order.refused or order.frozen_by)
    ]


def _restored(lockout: Lockout, order: Order, waited: float) -> Access:
    entry = Access(order=order.title, what=WHOLE_ORDER)
    if order.complete:
        return entry.model_copy(update={"done": True})
    if obstacle := _obstacle(lockout, order):
        return entry.model_copy(update={"final": True, "message": obstacle})
    if order.fault in (lockout.unready or ()) and waited > _SAME_FAULT_SECONDS:
        return entry.model_copy(update={"done": True, "message": f"It was not Ready before either. {order.cause}"})
    return entry.model_copy(update={"message": order.cause})


def _obstacle(lockout: Lockout, order: Order) -> str:
    """Why the order writes nothing, or empty."""
    plane = order.plane
    if gate := order.frozen_by:
        return f"{gate.reason}: {gate.message}"
    if plane.paused:
        return f"ControlPlane {plane.key} is paused. The order is served once the annotation {PAUSED} is removed."
    if order.paused and order.version not in lockout.intact:
        return (
            "It is paused, and the pause may be holding back an edit. It is served after"
            f" `c5c3-orders unpause {order.ref.workflow_id}`."
        )
    return ""


def _of_cluster(message: str) -> Access:
    return Access(order=_ALL_KINDS, what=_ORDERS, message=message)


def _entering(report: Report, phase: Phase, now: datetime) -> Report:
    return report if phase is report.phase else report.model_copy(update={"phase": phase, "entered": now})


def _age(report: Report, now: datetime) -> float:
    return (now - report.entered).total_seconds()
