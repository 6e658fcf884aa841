"""Warns about orders that are frozen, or that wait for Keystone or for a requested rotation.

Their tenants may not notice, because the delivered credentials keep working.
"""

from __future__ import annotations

from collections.abc import Sequence

from worker.cli.doctor.check import Check, warn
from worker.cli.explain.remedies import remedy
from worker.cli.names import some
from worker.cli.orders import Order, conditions_of
from workflows.api.kinds import KORC_GROUP
from workflows.api.requests import ROTATE, ROTATE_NOW
from workflows.declaration.kind import OrderKind, Registry
from workflows.keystone import korc

AREA = "orders"


def checks(orders: Sequence[Order], registry: Registry) -> list[Check]:
    """Warns about orders that are frozen, that wait for Keystone, or that wait for a requested rotation.

    There is one warning for each of these causes and not for each order, because an outage concerns many orders.
    """
    served = [order for order in orders if order.kind in registry.resources]
    unanswered = [order for order in served if _waits_for_keystone(order, registry[order.kind])]
    unrotated = [order for order in served if _waits_for_rotation(order, registry[order.kind])]
    warnings = []
    if unanswered:
        warnings.append(_warning("Keystone does not answer K-ORC's requests for", unanswered))
    if unrotated:
        warnings.append(_warning("a requested rotation has not replaced the credential of", unrotated))
    if frozen := [order for order in served if is_frozen(order)]:
        fact = "these orders lack their plane's consent and are frozen, so nothing is created, rotated or repaired:"
        warnings.append(_warning(fact, frozen))
    return warnings


def _warning(fact: str, orders: Sequence[Order]) -> Check:
    names = [order.ref.workflow_id for order in orders]
    return warn(AREA, f"{fact} {some(names)}", f"c5c3-orders explain {names[0]}")


def is_frozen(order: Order) -> bool:
    """True if the plane does not consent to the order. A namespace that is revoked has a check of its own."""
    if order.deleting:
        return False  # a frozen order can be deleted
    entries = (remedy(order.kind, condition.type, condition.reason) for condition in conditions_of(order.raw))
    return any(entry is not None and entry.frozen for entry in entries)


def _waits_for_keystone(order: Order, kind: OrderKind) -> bool:
    """True if a condition quotes an error of K-ORC which shows that Keystone does not answer."""
    if not any(children.resource.group == KORC_GROUP for children in kind.children):
        return False
    conditions = conditions_of(order.raw)
    if any(condition.reason.endswith("Error") for condition in conditions):
        return False  # a step has failed, and its message quotes the API server or OpenBao
    # A network error of External Secrets reads like one of K-ORC.
    messages = [condition.message for condition in conditions if "External Secrets" not in condition.message]
    return any(map(korc.reports_outage, messages))


def _waits_for_rotation(order: Order, kind: OrderKind) -> bool:
    """True if the spec or an annotation asks for a new credential, and the order still has the old one."""
    if kind.credential is None or order.deleting:
        return False
    if kind.rotation is not None and kind.rotation.upcoming(order.spec, order.status).requested:
        return True
    live = kind.credential(order.spec, order.status)
    requests = (order.annotations.get(ROTATE), order.annotations.get(ROTATE_NOW))
    return bool(live.generation) and live.name(order.uid) in requests
