"""Finds a requested rotation that has not happened yet, and a credential's expiry. `Ready` shows neither."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from worker.cli.orders import Order, dated
from workflows.api.requests import ROTATE, ROTATE_NOW

if TYPE_CHECKING:
    from workflows.declaration.kind import OrderKind
    from workflows.delivery.expiry import Expiry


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


def expiry_of_order(order: Order, kind: OrderKind) -> Expiry | None:
    """Returns the expiry of the order's delivered credential, or None if there is none to announce."""
    from workflows.delivery.expiry import expiry_of  # it imports the declarations, which `wait` does not need

    return expiry_of(kind, order.spec, order.status, deleted=order.deleting is not None)


def describe_expiry(at: datetime) -> str:
    """Returns a phrase such as `expires at 2026-01-02T00:00:00Z (in 3h)`, in the past tense after that time."""
    verb = "expires" if at > datetime.now(UTC) else "expired"
    return f"{verb} at {dated(at)}"
