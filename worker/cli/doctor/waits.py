"""Orders that wait for Keystone or for a requested rotation. They may read Ready, because the old credential works."""

from __future__ import annotations

from collections.abc import Sequence

from worker.cli.doctor.check import Check, warn
from worker.cli.orders import Order, conditions_of
from worker.cli.plane.names import some
from workflows.api.kinds import KORC_GROUP
from workflows.api.requests import ROTATE, ROTATE_NOW
from workflows.declaration.kind import OrderKind, Registry
from workflows.keystone import korc

AREA = "orders"


def checks(orders: Sequence[Order], registry: Registry) -> list[Check]:
    """One line for each kind of wait, because an outage concerns many orders."""
    served = [order for order in orders if order.kind in registry.resources]
    unanswered = [order for order in served if _waits_for_keystone(order, registry[order.kind])]
    unrotated = [order for order in served if _waits_for_rotation(order, registry[order.kind])]
    found = []
    if unanswered:
        found.append(_warning("Keystone does not answer K-ORC's requests for", unanswered))
    if unrotated:
        found.append(_warning("a requested rotation has not replaced the credential of", unrotated))
    return found


def _warning(fact: str, orders: Sequence[Order]) -> Check:
    names = [order.ref.workflow_id for order in orders]
    return warn(AREA, f"{fact} {some(names)}", f"c5c3-orders explain {names[0]}")


def _waits_for_keystone(order: Order, kind: OrderKind) -> bool:
    """The conditions quote K-ORC's error. A failed step has a reason of its own, and quotes another server's."""
    if not any(children.resource.group == KORC_GROUP for children in kind.children):
        return False
    conditions = conditions_of(order.raw)
    if any(each.reason.endswith("Error") for each in conditions):
        return False
    return any(korc.reports_outage(each.message) for each in conditions if "External Secrets" not in each.message)


def _waits_for_rotation(order: Order, kind: OrderKind) -> bool:
    if kind.credential is None or order.deleting:
        return False
    if kind.rotation is not None and kind.rotation.upcoming(order.spec, order.status).requested:
        return True
    live = kind.credential(order.spec, order.status)
    requests = (order.annotations.get(ROTATE), order.annotations.get(ROTATE_NOW))
    return bool(live.generation) and live.name(order.uid) in requests
