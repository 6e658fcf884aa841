"""Checks that a namespace may register services, and builds the conditions for blocks that the spec omits."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.api.controlplane import ControlPlane
from workflows.keystoneservice import reasons
from workflows.reconcile import gates
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import WAIT_SECONDS, Outcome, Verdict

BLOCKS = {
    "catalog": (reasons.CATALOG_READY, reasons.CATALOG_NOT_DECLARED),
    "account": (reasons.ACCOUNT_READY, reasons.ACCOUNT_NOT_DECLARED),
}
"""Each block of the spec, its condition, and that condition's reason while it is undeclared."""


def consent(order: OrderRef, plane_key: str, plane: ControlPlane | None) -> gates.GateFailure | None:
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


def undeclared(block: str) -> Verdict:
    """Returns the True condition of a block that the spec does not declare."""
    type_, reason = BLOCKS[block]
    return Verdict(type=type_, status=True, reason=reason, message=f"The order declares no {block}.")


_GATED = frozenset({gates.CONTROL_PLANE_NOT_FOUND, gates.WAITING_FOR_ADMIN_CREDENTIAL, reasons.NAMESPACE_NOT_ALLOWED})


def was_swept(status: dict[str, Any], generation: int, block: str) -> bool:
    """True if the status proves that the block has no children left over from a spec before `generation`.

    The block's condition proves that by being True at this generation, with one exception. While a gate stops the
    order, it reports an undeclared block as True without reading any children. So the result is False if any condition
    has a gate's reason.
    """
    conditions = status.get("conditions") or []
    if any(condition.get("reason") in _GATED for condition in conditions):
        return False
    type_, _ = BLOCKS[block]
    for condition in conditions:
        if condition.get("type") == type_:
            return bool(condition.get("status") == "True" and condition.get("observedGeneration") == generation)
    return False


def left_out(block: str, spec: Mapping[str, Any]) -> Outcome | None:
    """Returns the True condition and the cleared status field of an undeclared block. None if the spec has it."""
    if spec.get(block):
        return None
    return Outcome(verdicts=(undeclared(block),), fields={block: None})
