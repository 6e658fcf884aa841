"""Warns about orders that are frozen, paused or failing, or that wait for Keystone or for a requested rotation.

Their tenants may not notice, because the delivered credentials work until they expire.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from worker.cli.cluster.orders import Order, conditions_of
from worker.cli.cluster.rotations import waits_for_rotation
from worker.cli.doctor.check import Check, warn
from worker.cli.explain.remedies import remedy
from worker.cli.output.names import join_truncated
from workflows.api.controlplane import is_paused
from workflows.api.kinds import CONTROL_PLANE, KORC_GROUP
from workflows.declaration.kind import DeclaredKinds, OrderKind
from workflows.keystone import korc
from workflows.reconcile.conditions import READY
from workflows.reconcile.gates import ACCESS_REVOKED

AREA = "orders"
_LONG_WAIT = timedelta(minutes=5)


def checks(orders: Sequence[Order], registry: DeclaredKinds) -> list[Check]:
    """Returns one warning for each cause and not for each order, because an outage concerns many orders."""
    served_orders = [order for order in orders if order.kind in registry.resources]
    unanswered = [order for order in served_orders if _waits_for_keystone(order, registry[order.kind])]
    unrotated = [order for order in served_orders if waits_for_rotation(order, registry[order.kind])]
    warnings = []
    if unanswered:
        warnings.append(_warning("Keystone is not responding to K-ORC's requests for", unanswered))
    if unrotated:
        warnings.append(_warning("a requested rotation has not replaced the credential of", unrotated))
    if frozen := [order for order in served_orders if is_frozen(order)]:
        summary = (
            "some orders are frozen, because their ControlPlane does not allow them."
            " Nothing is created, rotated or repaired for:"
        )
        warnings.append(_warning(summary, frozen))
    if paused := [order.ref.workflow_id for order in served_orders if _has_own_pause(order)]:
        text = f"these orders are paused, so nothing is rotated or repaired: {join_truncated(paused)}"
        warnings.append(warn(AREA, text, f"c5c3-orders unpause {paused[0]}"))
    named = {order.ref for order in (*unanswered, *frozen)}
    if failing := [order for order in served_orders if order.ref not in named and _needs_platform_team(order)]:
        summary = "these orders are failing, or have been waiting for the platform team for over five minutes:"
        warnings.append(_warning(summary, failing, f". The first one reports {failing[0].cause}"))
    return warnings


def _warning(summary: str, orders: Sequence[Order], detail: str = "") -> Check:
    names = [order.ref.workflow_id for order in orders]
    return warn(AREA, f"{summary} {join_truncated(names)}{detail}", f"c5c3-orders explain {names[0]}")


def _has_own_pause(order: Order) -> bool:
    """A paused plane and a paused deletion each have a check of their own."""
    return is_paused(order.annotations) and order.kind != CONTROL_PLANE.kind and not order.deleting


def is_frozen(order: Order) -> bool:
    """True if the plane does not consent to the order. A namespace that is revoked has a check of its own."""
    if order.deleting:
        # Do not report an order that is being deleted, because being frozen does not block its deletion.
        return False
    entries = (remedy(order.kind, condition.type, condition.reason) for condition in conditions_of(order.raw))
    return any(entry is not None and entry.frozen for entry in entries)


def _needs_platform_team(order: Order) -> bool:
    """True if a step has failed, or if a wait that only the platform team can end has lasted."""
    if order.deleting or order.kind == CONTROL_PLANE.kind or ACCESS_REVOKED in order.reasons:
        # Other checks report deletions, ControlPlanes and revoked access.
        return False
    for condition in conditions_of(order.raw):
        if condition.type == READY or condition.reason != order.reason:
            # Look only at the condition with the order's main reason, because later conditions just wait for that one.
            continue
        if condition.reason.endswith("Error"):
            return True
        entry = remedy(order.kind, condition.type, condition.reason)
        if entry is not None and entry.who == "platform" and condition.last_transition_time is not None:
            return datetime.now(UTC) - condition.last_transition_time > _LONG_WAIT
    return False


def _waits_for_keystone(order: Order, kind: OrderKind) -> bool:
    """True if a condition quotes an error of K-ORC which shows that Keystone does not answer."""
    if not any(declaration.resource.group == KORC_GROUP for declaration in kind.children):
        return False
    conditions = conditions_of(order.raw)
    if any(condition.reason.endswith("Error") for condition in conditions):
        # A failed step quotes an error from the API server or OpenBao, which says nothing about Keystone.
        return False
    # Ignore messages from External Secrets, because its network errors look like K-ORC's.
    messages = [condition.message for condition in conditions if "External Secrets" not in condition.message]
    return any(map(korc.reports_outage, messages))
