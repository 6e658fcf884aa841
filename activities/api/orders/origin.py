"""Records which namespace an order's resources come from, because a later namespace can have the same name.

The record is a set of annotations on a Lease in the ControlPlane's namespace, and is deleted with that Lease:

- An order's children are recorded on the Lease of their child prefix.
- A retained schema is recorded on its claim.
- A retained vhost has a Lease that is only its record.

An order takes over what an earlier order has left only if the record has the UID of its own namespace. The commands
`hand-over` and `after-restore` replace that UID. A Lease of an earlier release has no record, and counts for a
namespace that is older than the Lease.

A target cluster's administrator can forge a UID. It is therefore only compared with the record of the same cluster,
namespace name and order name, and is never part of a name or a selector.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple, Self

from activities.api.kubernetes.meta import Meta
from activities.api.orders.gates import GateFailure
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import FROZEN_SECONDS
from activities.api.steps.decision import Body
from activities.api.text.times import parse_rfc3339, rfc3339

NAMESPACE_UID = "c5c3.io/namespace-uid"
ORDER_UID = "c5c3.io/order-uid"
RECORDED_AT = "c5c3.io/namespace-recorded-at"
REJECTED_UID = "c5c3.io/rejected-namespace-uid"
RESTORED_UID = "c5c3.io/restored-namespace-uid"

EARLIER_NAMESPACE = "may belong to an earlier namespace"
"""Part of the refusal's message, by which `explain` recognizes it."""

_CLOCK_SKEW = timedelta(seconds=5)
"""How much later than the time in its manifest the API server may have created a Lease."""


class NamespaceIdentity(NamedTuple):
    """Distinguishes a namespace from others of its name. `uid` is empty if the namespace cannot be read."""

    uid: str = ""
    created: datetime | None = None

    def is_older_than(self, time: datetime | None) -> bool:
        return self.created is not None and time is not None and self.created <= time


@dataclass(frozen=True, kw_only=True)
class Origin:
    """The record on one Lease. Without a record, the UIDs are empty.

    order_uid     the last order that has used the children
    rejected_uid  another namespace whose order has been rejected
    restored_uid  the namespace's UID before `after-restore` replaced it
    since         when the Lease was first created, which a restore does not change
    is_restored   the Lease is newer than its record, so it comes from a backup
    """

    namespace_uid: str = ""
    order_uid: str = ""
    rejected_uid: str = ""
    restored_uid: str = ""
    recorded_at: datetime | None = None
    since: datetime | None = None
    is_restored: bool = False

    @classmethod
    def of(cls, lease: Body | None) -> Self:
        if lease is None:
            return cls()
        meta = Meta.model_validate(lease["metadata"])
        created = since = meta.creation_timestamp
        acquired = parse_rfc3339((lease.get("spec") or {}).get("acquireTime") or "")
        if created and acquired:
            since = min(created, acquired + _CLOCK_SKEW)
        recorded_at = parse_rfc3339(meta.annotations.get(RECORDED_AT, ""))
        return cls(
            namespace_uid=meta.annotations.get(NAMESPACE_UID, ""),
            order_uid=meta.annotations.get(ORDER_UID, ""),
            rejected_uid=meta.annotations.get(REJECTED_UID, ""),
            restored_uid=meta.annotations.get(RESTORED_UID, ""),
            recorded_at=recorded_at,
            since=since,
            is_restored=bool(created and recorded_at and created > recorded_at + _CLOCK_SKEW),
        )

    def is_from(self, namespace: NamespaceIdentity) -> bool:
        """True if the resources come from this namespace, or have been handed over to it."""
        if not namespace.uid:
            return False
        if self.namespace_uid:
            return self.namespace_uid == namespace.uid
        return namespace.is_older_than(self.since)


def record(namespace_uid: str, now: datetime, order_uid: str = "") -> dict[str, str]:
    """Returns the annotations of a new Lease."""
    annotations = {NAMESPACE_UID: namespace_uid, ORDER_UID: order_uid, RECORDED_AT: rfc3339(now)}
    return {key: value for key, value in annotations.items() if value}


def replacement(namespace_uid: str, now: datetime, order_uid: str = "") -> dict[str, str | None]:
    """Returns the annotations for a merge patch that gives an existing Lease to this namespace."""
    return {REJECTED_UID: None, RESTORED_UID: None, **record(namespace_uid, now, order_uid)}


def earlier_namespace_failure(order: OrderRef, plane_key: str, namespace_uid: str) -> GateFailure:
    """Returns the refusal for an order that would take over resources. Each condition supplies its own reason."""
    if not namespace_uid:
        remedy = (
            f"The operator cannot read the namespace, so ask the platform team to grant it `get` on namespace"
            f" {order.namespace!r}."
        )
    else:
        tenant = f"{order.namespace}@{order.cluster}" if order.cluster else order.namespace
        remedy = (
            f"If they belong to your team, ask the platform team to run `c5c3-orders hand-over {tenant} --plane"
            f" {plane_key}`, which gives this namespace all data and credentials that were left under its name."
        )
    return GateFailure(
        reason="",
        message=f"An earlier order with this name has left resources that {EARLIER_NAMESPACE} named"
        f" {order.namespace!r}, so this order is frozen and has no access to them. {remedy} Otherwise, delete this"
        " order, which does not affect those resources, and create it with another metadata.name and another name for"
        " its resource.",
        requeue_after=FROZEN_SECONDS,
    )
