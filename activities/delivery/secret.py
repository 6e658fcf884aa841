"""Builds the Secret `<name>-credentials` beside an order, and decides whether it may and must be written."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import child_prefix, order_from_labels, ownership_labels
from activities.api.children.ownership import OwnershipMarks, build_owner_references
from activities.api.children.removal import ChildDeclaration, ChildLocation
from activities.api.children.state import has_data, matches_manifest
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.kubernetes.secret import secret_name
from activities.api.orders.identity import OrderRef
from activities.api.orders.inherited import InheritedMetadata, has_obsolete_metadata
from activities.api.orders.verdict import REFRESH_SECONDS, not_ready
from activities.api.steps.decision import Body, Decision, WriteOperation, mention, reference, write

DELIVERY_READY = "DeliveryReady"
DELIVERY_REFUSED = "DeliveryRefused"

POLICY_ADVICE = "If the policy requires a label, add it to spec.secret.labels"
"""`explain` recognizes a denied Secret by these words, because its reason is that of any failed request."""
IF_DENIED = f"{POLICY_ADVICE}. If it requires an annotation, use spec.secret.annotations"

_DELIVERING = (
    kinds.KEYSTONE_USER,
    kinds.KEYSTONE_APPLICATION_CREDENTIAL,
    kinds.KEYSTONE_SERVICE,
    kinds.MARIADB_DATABASE,
    kinds.RABBITMQ_VHOST,
)


def delivered_name(order: OrderRef) -> str:
    return secret_name(order.name)


DELIVERED_SECRET = ChildDeclaration(SECRET, ChildLocation.ORDER, name=delivered_name)


def delivered_reference(order: OrderRef) -> dict[str, Any]:
    return reference(SECRET, order.namespace, delivered_name(order))


def delivered_secret(
    order: OrderRef, uid: str, namespace_uid: str, inherited_metadata: InheritedMetadata
) -> dict[str, Any]:
    """Returns the Secret's manifest without its data."""
    meta = {
        "name": delivered_name(order),
        "namespace": order.namespace,
        "labels": _labels(order),
        "ownerReferences": build_owner_references(order.kind, order.namespace, order.name, uid, namespace_uid),
    }
    return inherited_metadata.onto({"kind": SECRET, "metadata": meta, "type": "Opaque"})


@dataclass(frozen=True, kw_only=True)
class DesiredSecret:
    """Describes the Secret that an order is to deliver.

    body             its manifest without the data
    data             the fingerprint of each value
    credential_keys  the keys that make up the credential. The others, such as a CA certificate, only accompany it
    """

    order: OrderRef
    marks: OwnershipMarks
    body: Body
    data: Mapping[str, str]
    credential_keys: Collection[str]


def decide_secret(desired: DesiredSecret, live: Child | None, *, waiting_reason: str, log: str = "") -> Decision | None:
    """Returns the write that the Secret needs, or why it cannot be written. None if it is up to date.

    waiting_reason  the reason of `DeliveryReady` until the Secret is written
    log             a line to log after the write
    """
    if live is not None:
        if not desired.marks.owns_delivered_secret(live.metadata):
            return _report_delivery_refused(describe_foreign(desired.order, live.metadata))
        is_current = has_data(live, desired.data)
        if is_current and _has_metadata(live, desired):
            return None
        # Immutability is a problem only if the data must change, because Kubernetes still allows metadata updates.
        if live.immutable and not is_current:
            return _report_delivery_refused(describe_immutable(desired.body))
    apply = write(
        WriteOperation.APPLY,
        desired.body,
        log=log,
        context=f"delivering {mention(desired.body)}",
        denial_hint=IF_DENIED,
    )
    return Decision(
        verdict=not_ready(DELIVERY_READY, waiting_reason, _describe_outdated(desired, live)), writes=(apply,)
    )


def _has_metadata(live: Child, desired: DesiredSecret) -> bool:
    if not desired.marks.controls(live.metadata) or has_obsolete_metadata(live.metadata, desired.body):
        return False
    # Ignore owner references in the comparison. CobaltCore formats them differently, which does not justify a write.
    ownerless = {**desired.body, "metadata": {**desired.body["metadata"], "ownerReferences": ()}}
    return matches_manifest(live, ownerless)


def _describe_outdated(desired: DesiredSecret, live: Child | None) -> str:
    """Describes what the next write changes. A paused order keeps this message, although its Secret may still work."""
    secret = mention(desired.body)
    live_data = live.data if live else {}
    differing = [key for key, digest in desired.data.items() if live_data.get(key) != digest]
    if any(key in desired.credential_keys for key in differing):
        return f"{secret} does not contain the current credential yet."
    if differing:
        return (
            f"{secret} contains the current credential, but these keys have not been updated yet:"
            f" {', '.join(differing)}."
        )
    return f"{secret} contains the current credential, but other updates to it are pending."


def _report_delivery_refused(message: str) -> Decision:
    return Decision(verdict=not_ready(DELIVERY_READY, DELIVERY_REFUSED, message, REFRESH_SECONDS))


def describe_foreign(order: OrderRef, live: Meta) -> str:
    """Returns the message for a Secret that has the delivered Secret's name and does not belong to the order."""
    named = f"Secret {live.namespace}/{live.name} on {order.location}"
    if kind := _other_owning_kind(order, live):
        return (
            f"{named} contains the credential of {kind} {order.key}, because both orders use the same Secret name."
            f" Delete this {order.kind} and recreate it under a different name. Delete the Secret only if the other"
            " order no longer exists."
        )
    return (
        f"{named} already exists and is not owned by this order, so it is left unchanged. Delete the Secret, or use a"
        " different order name."
    )


def _other_owning_kind(order: OrderRef, live: Meta) -> str:
    """Returns the kind of another order with the same name that has delivered this Secret, or an empty string."""
    controllers = {owner.get("kind") for owner in live.owner_references if owner.get("controller")}
    for kind in (resource.kind for resource in _DELIVERING if resource.kind != order.kind):
        if kind in controllers:
            return kind
        # Check the labels too, because a restored Secret has no owner, and the Secret of a KeystoneService is owned by
        # its ExternalSecret.
        labelled_ref = order_from_labels(kind, live.labels, management_only=True)
        if labelled_ref is not None and labelled_ref.key == order.key:
            return kind
    return ""


def belongs_to_other_order(order: OrderRef, live: Meta) -> bool:
    """True if an order of another kind with the same name has delivered this Secret."""
    return bool(_other_owning_kind(order, live))


def describe_immutable(secret: Body) -> str:
    remedy = "Delete it, and the operator will recreate it."
    return f"{mention(secret)} is immutable and cannot be updated with the current credential. {remedy}"


def marks_with_delivered_secret(segment: str, order: OrderRef, uid: str) -> OwnershipMarks:
    """Returns the marks that identify children named `<name>-<hash>-<segment>-…`, and the delivered Secret."""
    return OwnershipMarks(
        labels=ownership_labels(order),
        prefix=child_prefix(order, segment),
        unprefixed_children=((SECRET, delivered_name(order)),),
        owner_uid=uid,
        delivered_secret_labels=_labels(order),
    )


def _labels(order: OrderRef) -> dict[str, str]:
    """Returns the order's labels without the one for its cluster, which only the children beside the plane need."""
    return {key: value for key, value in ownership_labels(order).items() if not key.endswith("-cluster")}
