"""The Secret `<name>-credentials` that a kind writes beside its order, and the marks of a kind that has one."""

from __future__ import annotations

from typing import Any

from workflows.api import kinds
from workflows.api.kinds import SECRET
from workflows.api.meta import Meta
from workflows.children.declared import Beside, Children
from workflows.reconcile.inherited import Inherited
from workflows.reconcile.naming import FIELD_MANAGER, child_prefix, order_named, ownership_labels
from workflows.reconcile.observed import Body, mention, reference
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks, owners

_DELIVERING = (
    kinds.KEYSTONE_USER,
    kinds.KEYSTONE_APPLICATION_CREDENTIAL,
    kinds.KEYSTONE_SERVICE,
    kinds.MARIADB_DATABASE,
    kinds.RABBITMQ_VHOST,
)


def delivered_name(order: OrderRef) -> str:
    """People refer to this name, so it has no hash."""
    return f"{order.name}-credentials"


DELIVERED_SECRET = Children(SECRET, Beside.ORDER, name=delivered_name)


def delivered_reference(order: OrderRef) -> dict[str, Any]:
    return reference(SECRET, order.namespace, delivered_name(order))


def delivered_secret(order: OrderRef, uid: str, namespace_uid: str, inherited: Inherited) -> dict[str, Any]:
    """The Secret's manifest without its data."""
    meta = {
        "name": delivered_name(order),
        "namespace": order.namespace,
        "labels": _labels(order),
        "ownerReferences": owners(order.kind, order.namespace, order.name, uid, namespace_uid),
    }
    return inherited.onto({"kind": SECRET, "metadata": meta, "type": "Opaque"})


def applied_keys(secret: Meta) -> set[str]:
    """The keys that our applies own. The next apply removes those that it lacks, and leaves all other keys."""
    return {
        name.removeprefix("f:")
        for entry in secret.managed_fields
        if (entry.get("manager"), entry.get("operation")) == (FIELD_MANAGER, "Apply")
        for name in (entry.get("fieldsV1") or {}).get("f:data") or {}
        if name.startswith("f:")
    }


def describe_foreign(order: OrderRef, live: Meta) -> str:
    """The cause and the remedy if the order's Secret exists and is not its own."""
    named = f"Secret {live.namespace}/{live.name} on {order.location}"
    if kind := _other_kind(order, live):
        return (
            f"{named} holds the credential of {kind} {order.key}, because the Secrets of both orders have one name."
            f" Delete this {order.kind}, and order it under another name. Delete the Secret only if that order"
            " is gone."
        )
    return (
        f"{named} exists and was not made by this order, so it is left alone: delete it, or order under another name."
    )


def _other_kind(order: OrderRef, live: Meta) -> str:
    """The kind of the order of the same name that has delivered the Secret, or empty."""
    controllers = {owner.get("kind") for owner in live.owner_references if owner.get("controller")}
    for kind in (each.kind for each in _DELIVERING if each.kind != order.kind):
        # A restore drops the owners. A service's Secret is owned by its ExternalSecret.
        labelled = order_named(kind, live.labels, at_home=True)
        if kind in controllers or (labelled is not None and labelled.key == order.key):
            return kind
    return ""


def is_another_orders(order: OrderRef, live: Meta) -> bool:
    return bool(_other_kind(order, live))


def describe_immutable(secret: Body) -> str:
    remedy = "Delete it, and the order makes it again."
    return f"{mention(secret)} is immutable and cannot get the current credential. {remedy}"


def delivering_marks(segment: str, order: OrderRef, uid: str) -> Marks:
    """The marks of children named `<name>-<hash>-<segment>-…`, and of the delivered Secret."""
    return Marks(
        labels=ownership_labels(order),
        prefix=child_prefix(order, segment),
        also=((SECRET, delivered_name(order)),),
        owner=uid,
        beside=_labels(order),
    )


def _labels(order: OrderRef) -> dict[str, str]:
    """Without the cluster's label, which distinguishes a child beside the plane."""
    return {key: value for key, value in ownership_labels(order).items() if not key.endswith("-cluster")}
