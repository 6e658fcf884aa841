"""Checks that a namespace may register services."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlane
from workflows.keystoneservice import reasons
from workflows.reconcile import gates
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import WAIT_SECONDS


def check_registration_allowed(order: OrderRef, plane_key: str, plane: ControlPlane | None) -> gates.GateFailure | None:
    """Returns why the order is frozen, or None if its ControlPlane allows the namespace to register services."""
    if plane is None:
        return gates.plane_not_found(plane_key)
    if plane.registers(order.namespace):
        return None
    return gates.GateFailure(
        reason=reasons.NAMESPACE_NOT_ALLOWED,
        message=(
            f"ControlPlane {plane_key} does not allow namespace {order.namespace!r} to register services. The order is"
            " frozen until the namespace is added to the ControlPlane's"
            " spec.korc.serviceRegistrations.allowedNamespaces."
        ),
        requeue_after=WAIT_SECONDS,
    )
