"""Reads what `Ready` does not show: a credential's dates, its expiry, and a rotation that is still pending."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from activities.api.meta import Model
from activities.api.requests import ROTATE, ROTATE_NOW
from activities.clients.kube.cluster import Object
from worker.cli.cluster.orders import Order, format_time_with_distance

if TYPE_CHECKING:
    from activities.api.declaration import OrderKind
    from activities.delivery.expiry import Expiry


class CredentialDates(Model):
    """The generation and the dates of an order's credential, as far as its status has them.

    next_rotation  None unless the order is Ready
    expires        the expiry of the credential in the delivered Secret
    expiring       that credential is near or past its expiry, and has not been replaced
    """

    generation: int | None = None
    last_rotation: datetime | None = None
    next_rotation: datetime | None = None
    expires: datetime | None = None
    expiring: bool = False


_CREDENTIAL_FIELDS = {
    "generation": ("credentialGeneration", "passwordGeneration"),
    "last_rotation": ("lastRotation", "lastPasswordRotation", "credentialsRefreshedAt"),
    "next_rotation": ("nextRotation", "nextPasswordRotation"),
}


def credential_of(status: Object) -> CredentialDates | None:
    """Returns the credential's dates. Kinds name them differently, and a KeystoneService has them under `account`."""
    fields = {**status, **(status.get("account") or {})}
    if "credentialID" in (fields.get("applicationCredential") or {}):
        # This KeystoneService uses an application credential, so report its dates instead of the password's.
        fields = fields["applicationCredential"]
    values = {key: next(filter(None, map(fields.get, names)), None) for key, names in _CREDENTIAL_FIELDS.items()}
    return CredentialDates.model_validate(values, by_name=True) if any(values.values()) else None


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
