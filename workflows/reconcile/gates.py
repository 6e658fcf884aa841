"""The gates that an order passes before its steps run.

Each gate is a pure function. The first refusal decides, and its verdict is set on every sub-condition of the kind.
"""

from __future__ import annotations

from workflows.api.controlplane import ADMIN_CREDENTIAL_READY, DB_CREDENTIALS_READY, ControlPlane
from workflows.api.lockout import Lockout
from workflows.api.meta import find_condition
from workflows.reconcile import settings
from workflows.reconcile.naming import LABEL_LIMIT
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import FROZEN_SECONDS, WAIT_SECONDS, Verdict

ACCESS_REVOKED = "AccessRevoked"
ASSIGNMENT_INVALID = "AssignmentInvalid"
CLUSTER_NAME_TOO_LONG = "ClusterNameTooLong"
CONTROL_PLANE_INVALID = "ControlPlaneInvalid"
CONTROL_PLANE_NOT_FOUND = "ControlPlaneNotFound"
NAMESPACE_NOT_ASSIGNED = "NamespaceNotAssigned"
SPEC_INVALID = "SpecInvalid"
WAITING_FOR_ADMIN_CREDENTIAL = "WaitingForAdminCredential"


class GateFailure(Verdict):
    """A gate's refusal. It has no `type` yet, because it is copied to every condition of the order."""

    type: str = ""
    status: bool = False


def check_cluster_name(order: OrderRef) -> GateFailure | None:
    """Refuses an order whose cluster's name does not fit a label. Only a rename helps, so there is no requeue."""
    if len(order.cluster.encode()) <= LABEL_LIMIT:
        return None
    return GateFailure(
        reason=CLUSTER_NAME_TOO_LONG,
        message=f"The cluster is registered under the name {order.cluster!r}, which is longer than the {LABEL_LIMIT}"
        " characters allowed in a label value; register it under a shorter name.",
    )


def access_revoked_failure(order: OrderRef, lockout: Lockout) -> GateFailure:
    """Returns the refusal for an order in a namespace whose access the platform team has revoked."""
    return GateFailure(
        reason=ACCESS_REVOKED,
        message=f"The platform team has revoked the access of namespace {order.namespace!r} on {order.location}. No"
        " data is deleted, and the order is not reconciled until the platform team runs"
        f" `{lockout.undo_command}`.",
        requeue_after=FROZEN_SECONDS,
    )


def check_spec(message: str) -> GateFailure | None:
    """Refuses an order that breaks the rules of its CRD. `message` is `ObservedOrder.invalid`."""
    return GateFailure(reason=SPEC_INVALID, message=message, requeue_after=FROZEN_SECONDS) if message else None


def prefix_taken_failure(prefix: str) -> GateFailure:
    """Returns the refusal for an order whose child prefix another order has. Each condition supplies its own reason."""
    return GateFailure(
        reason="",
        message=f"The names of this order's objects would start with {prefix!r}, but an order in another namespace or"
        " cluster already uses these names, so this order is not reconciled. If you need this order's name, for example"
        " to reclaim retained data, ask the platform team to remove the other order, which the worker's log names as"
        " takenBy, and then run `c5c3-orders resync` on this order. Otherwise, delete this order, which does not affect"
        " the other one, and create it again with a different metadata.name.",
        requeue_after=FROZEN_SECONDS,
    )


def plane_not_found(plane_key: str) -> GateFailure:
    return GateFailure(
        reason=CONTROL_PLANE_NOT_FOUND,
        message=f"ControlPlane {plane_key} does not exist; the order is waiting for it to be created. If"
        " spec.controlPlaneRef has the wrong name or omits the ControlPlane's namespace, delete this order and"
        " create it again.",
        requeue_after=WAIT_SECONDS,
    )


def assignment_invalid(plane: ControlPlane, subject: str, mistake: str) -> GateFailure:
    """Returns the refusal for an order whose namespace is allowed by a part of the plane that has a mistake."""
    return GateFailure(
        reason=ASSIGNMENT_INVALID,
        message=f"{subject} of ControlPlane {plane.key} has {mistake}, so the order is frozen (not reconciled). Ask the"
        " platform team to correct the ControlPlane.",
        requeue_after=FROZEN_SECONDS,
    )


def check_plane_valid(plane: ControlPlane) -> GateFailure | None:
    """Refuses the orders of a plane that has an invalid value outside its lists of namespaces."""
    if not plane.invalid:
        return None
    return GateFailure(
        reason=CONTROL_PLANE_INVALID,
        message=f"ControlPlane {plane.key} has an invalid value ({plane.invalid}), so its orders are frozen (not"
        " reconciled) until the platform team corrects it.",
        requeue_after=FROZEN_SECONDS,
    )


def check_namespace_assigned(order: OrderRef, plane_key: str, plane: ControlPlane | None) -> GateFailure | None:
    """Refuses the order unless the plane exists, is valid, and assigns its namespace.

    On a target cluster a missing plane is reported like a missing assignment, so that tenants cannot discover planes.
    """
    if plane is None and not order.cluster:
        return plane_not_found(plane_key)
    mistaken = plane.mistaken_entry(order.namespace, order.cluster) if plane else None
    if plane is None or not plane.assigns(order.namespace, order.cluster):
        advice = "Ask the platform team to add the entry."
        if mistaken:
            advice = f"Ask the platform team to correct the entry {mistaken.namespace!r}, which has {mistaken.mistake}."
        return GateFailure(
            reason=NAMESPACE_NOT_ASSIGNED,
            message=f"ControlPlane {plane_key} has no entry in spec.namespaceAssignments for namespace"
            f" {order.namespace!r} on {order.location}, so the order is frozen (not reconciled). {advice}",
            requeue_after=FROZEN_SECONDS,
        )
    if mistaken and (mistaken.invalid or plane.for_new_order):
        return assignment_invalid(
            plane, f"The entry {mistaken.namespace!r} in spec.namespaceAssignments", mistaken.mistake
        )
    return check_plane_valid(plane)


def check_admin_credential(plane: ControlPlane) -> GateFailure | None:
    """Refuses the order until the plane's admin login works, because K-ORC cannot reach Keystone without it."""
    if plane.admin_credential_ready:
        return None
    message = f"AdminCredentialReady of ControlPlane {plane.key} is not True yet."
    if reported := find_condition(plane.status.conditions, ADMIN_CREDENTIAL_READY):
        message += f" It reports {reported.reason}."
    elif plane.external:
        message += (
            f" A new ControlPlane needs a few seconds. If its status stays empty,"
            f" {settings.manage_namespace_hint(plane.namespace)}."
        )
    elif find_condition(plane.status.conditions, DB_CREDENTIALS_READY):
        message += " If this ControlPlane has only a database or a broker, order from one that has a Keystone."
    return GateFailure(reason=WAITING_FOR_ADMIN_CREDENTIAL, message=message, requeue_after=WAIT_SECONDS)


def check_order_name(order: OrderRef) -> GateFailure | None:
    """Refuses an order whose name does not fit a label. The admission rules do too, where they are installed.

    The reason is empty, because each condition of the kind supplies its own.
    """
    if len(order.name.encode()) <= LABEL_LIMIT:
        return None
    return GateFailure(
        reason="",
        message=f"metadata.name is longer than the {LABEL_LIMIT} characters allowed in a label value, so the objects"
        " created for the order cannot be labeled; delete the order and create it under a shorter name.",
    )
