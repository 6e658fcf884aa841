"""Recognises an order whose requested rotation has not happened yet. Such an order is still Ready."""

from __future__ import annotations

from typing import TYPE_CHECKING

from worker.cli.orders import Order
from workflows.api.requests import ROTATE, ROTATE_NOW

if TYPE_CHECKING:
    from workflows.declaration.kind import OrderKind


def has_ever_asked(order: Order) -> bool:
    """True if the spec or an annotation has a request. It needs no declaration of a kind, which is slow to import."""
    generations = [value for field, value in order.spec.items() if field.endswith("Generation")]
    return max(generations, default=1) > 1 or ROTATE in order.annotations or ROTATE_NOW in order.annotations


def waits_for_rotation(order: Order, kind: OrderKind) -> bool:
    """True if the spec or an annotation asks for a new credential, and the order still has the old one."""
    if kind.credential is None or order.deleting:
        return False
    if kind.rotation is not None and kind.rotation.upcoming(order.spec, order.status).requested:
        return True
    live = kind.credential(order.spec, order.status)
    requests = (order.annotations.get(ROTATE), order.annotations.get(ROTATE_NOW))
    return bool(live.generation) and live.name(order.uid) in requests
