"""RabbitMQVhost: a vhost and its user."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from activities.api.children.manifests import parse_generation
from activities.api.children.removal import Keeps
from activities.api.kubernetes.kinds import BROKER_USER, BROKER_VHOST, RABBITMQ_VHOST, SECRET
from activities.api.orders.declaration import (
    AccessCutoff,
    ConditionType,
    Identity,
    NextRotation,
    OrderKind,
    Removal,
    RetentionCheck,
    Rotation,
    own_claim,
)
from activities.api.orders.identity import OrderRef
from activities.api.orders.references import Spec
from activities.api.orders.requests import LiveCredential
from activities.api.orders.verdict import Verdict
from activities.api.specs.rabbitmqvhost import CONNECTED_USERS, RabbitMQVhostSpec, users_from_status
from activities.api.steps.payloads import ObservedOrder
from activities.delivery import backup
from activities.delivery.external_secrets import BACKUPS
from activities.delivery.secret import DELIVERED_SECRET
from activities.kinds.rabbitmqvhost import bus, reasons, topology
from activities.kinds.rabbitmqvhost.delivery import LAYOUT
from activities.kinds.rabbitmqvhost.topology import PERMISSIONS, SECRETS, USERS, VHOSTS


def _next_rotation(spec: Spec, status: Mapping[str, Any]) -> NextRotation:
    live = status.get("passwordGeneration") or 0
    requested = 0 < live < spec.get("passwordGeneration", 1)
    return NextRotation(
        (status.get("nextRotation"),),
        requested,
        unfinished=bool(status.get(CONNECTED_USERS)),
        grace_ends=status.get("previousPasswordDeleteAt"),
    )


def _live_credential(_spec: Spec, status: Mapping[str, Any]) -> LiveCredential:
    # No warning about remaining access is needed, because RabbitMQ closes a deleted user's connections.
    return replace(users_from_status(status).live(), caveat="")


def _expected_children_filter(ref: OrderRef, order: ObservedOrder) -> Keeps:
    """Returns a function that is True for the name of a child that the order still needs.

    Those are the Vhost and the generations in the order's status. Every change of any other child has the order
    reconciled.
    """
    users = users_from_status(order.status)
    prefix = topology.marks(ref, "").prefix
    return lambda name: users.includes(parse_generation(name.removeprefix(prefix).rpartition("-v")[2]))


VHOST_READY = ConditionType(
    reasons.VHOST_READY, metric="RabbitMQVhostProvision", error=reasons.ERROR, collision=reasons.COLLISION
)
DELIVERY_READY = ConditionType(
    backup.DELIVERY_READY, metric="RabbitMQVhostDelivery", error=backup.DELIVERY_ERROR, collision=reasons.COLLISION
)
HAS_VHOST = RetentionCheck()
ROTATION = Rotation("request_vhost_user", next_rotation=_next_rotation)
CUT_OFF_USERS = AccessCutoff(
    "delete its RabbitMQ users",
    BROKER_VHOST,
    trace_kinds=(BROKER_USER, SECRET),
    applies=lambda revoke_request: not revoke_request.undo,
    by_name=True,
)
"""An undo leaves it out. The Vhost records the revocation, so the order itself finishes removing the old users."""


def skipped_delivery(blocker: Verdict) -> Verdict:
    """Returns `DeliveryReady` for a skipped delivery. If the broker is the cause, it repeats that reason."""
    if blocker.reason in (reasons.WAITING_FOR_ADMIN, reasons.WAITING_FOR_BROKER, reasons.NOT_SUPPORTED):
        return blocker.model_copy(update={"type": backup.DELIVERY_READY})
    return LAYOUT.skipped_verdict(blocker)


KIND = OrderKind(
    resource=RABBITMQ_VHOST,
    spec=RabbitMQVhostSpec,
    reasons=reasons,
    plane=bus.PLANE_USE,
    conditions=(VHOST_READY, DELIVERY_READY),
    children=(BACKUPS, USERS, PERMISSIONS, VHOSTS, SECRETS, DELIVERED_SECRET),
    identity=Identity(
        marks=topology.marks,
        children_to_keep=_expected_children_filter,
        claim=own_claim,
        records_plane=lambda child, plane: (
            child.kind == BROKER_VHOST and topology.cluster_of(child) == bus.cluster_name(plane)
        ),
        retained=HAS_VHOST,
        fixed_children=((BROKER_VHOST, "vhost"), (SECRET, "source")),
    ),
    removal=Removal(
        "remove_vhost",
        deletes="the order's RabbitMQ users and, if its deletionPolicy is Delete, the vhost and its messages",
        by_name=True,
    ),
    rotation=ROTATION,
    credential=_live_credential,
    cutoffs=(CUT_OFF_USERS,),
)
