"""Reads what `Ready` does not show: a credential's dates, its expiry, and a rotation that is still pending."""

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from activities.api.orders.requests import ROTATE, ROTATE_NOW
from worker.cli.cluster.orders import Order, format_time_with_distance

if TYPE_CHECKING:
    from activities.api.orders.declaration import OrderKind
    from activities.delivery.expiry import Expiry


def has_ever_requested_rotation(order: Order) -> bool:
    """True if the spec or an annotation has a request. It needs no declaration of a kind, which is slow to import."""
    generations = [value for field, value in order.spec.items() if field.endswith("Generation")]
    return max(generations, default=1) > 1 or ROTATE in order.annotations or ROTATE_NOW in order.annotations


def waits_for_rotation(order: Order, kind: OrderKind) -> bool:
    """True if the spec or an annotation asks for a new credential, and the order still has the old one."""
    if kind.credential is None or order.deleting:
        return False
    if kind.rotation is not None and kind.rotation.next_rotation(order.spec, order.status).requested:
        return True
    live = kind.credential(order.spec, order.status)
    requests = (order.annotations.get(ROTATE), order.annotations.get(ROTATE_NOW))
    return bool(live.generation) and live.name(order.uid) in requests


def expiry_of_order(order: Order, kind: OrderKind) -> Expiry | None:
    """Returns the expiry of the order's delivered credential, or None if there is none to announce."""
    # Import this only here, because it loads the kind declarations, which the `wait` command does not need.
    from activities.delivery.expiry import expiry_of

    return expiry_of(kind, order.spec, order.status, is_deleted=order.deleting is not None)


def describe_expiry(at: datetime) -> str:
    """Returns a phrase such as `expires at 2026-01-02T00:00:00Z (in 3h)`, in the past tense after that time."""
    verb = "expires" if at > datetime.now(UTC) else "expired"
    return f"{verb} at {format_time_with_distance(at)}"
