"""The gates that an order passes before its steps run, and what a kind needs of its ControlPlane."""

import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum
from typing import Any

from activities.api.children.naming import LABEL_LIMIT
from activities.api.kubernetes.kinds import Kind
from activities.api.kubernetes.meta import find_condition
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import FROZEN_SECONDS, WAIT_SECONDS, Verdict
from activities.api.planes.controlplane import ADMIN_CREDENTIAL_READY, DB_CREDENTIALS_READY, ControlPlane
from activities.api.revoke.request import RevokeRequest
from activities.api.text.times import rfc3339

# -- settings ----------------------------------------------------------------------------------------------------------
# Names settings for remedies, in each form in which the reader may have them: option, chart value and variable.

SERVE = "`run --serve`, the chart's planes.serve, or C5C3_SERVE_PLANES"
NO_BACKUP = "`run --no-backup`, the chart's backup.enabled=false, or C5C3_BACKUP=false"
OPENBAO_URL = "the chart's planes.openBaoURL or C5C3_PLANES_OPENBAO_URL"


def install_command(
    serve: str, operator_namespace: str, cluster_options: Sequence[str] = (), *, force: bool = False
) -> str:
    """Returns the command that applies the CRDs and roles for an operator in `operator_namespace`.

    serve            the value of --serve; empty to leave out the objects for ControlPlanes
    cluster_options  --kubeconfig and --context, which both sides of the pipe need
    force            overwrite manual changes, which kubectl would otherwise reject as conflicts
    """
    install = ["c5c3-orders", "install"]
    if serve:
        install += ["--serve", serve]
    if operator_namespace != "c5c3-system":
        install += ["--operator-namespace", operator_namespace]
    # With any other field manager, Helm 4 could not upgrade the objects after it has adopted them.
    apply = ["kubectl", *cluster_options, "apply", "--server-side", "--field-manager=helm"]
    if force:
        apply.append("--force-conflicts")
    return f"{shlex.join([*install, *cluster_options])} | {shlex.join(apply)} -f -"


def plane_update_command(plane_key: str, option: str) -> str:
    """Returns the command, in backticks, that changes one setting of a live ControlPlane and keeps the others."""
    return f"`c5c3-orders plane update {plane_key} {option}`"


def manage_namespace_hint(namespace: str) -> str:
    """Returns the remedy for a ControlPlane in this namespace that nothing serves."""
    return f"add {namespace} to the managed namespaces ({SERVE})"


# -- gates -------------------------------------------------------------------------------------------------------------
# The gates that an order passes before its steps run.
#
# Each gate is a pure function. The first refusal decides, and its verdict is set on every sub-condition of the kind.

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


def check_not_revoked(
    order: OrderRef, revoke_request: RevokeRequest | None, expired_at: datetime | None
) -> GateFailure | None:
    """Refuses an order in a namespace whose access the platform team has revoked, or whose end date has passed.

    revoke_request  the namespace's closed request, if it has one
    expired_at      the date in the namespace's entry, if that has passed
    """
    place = f"namespace {order.namespace!r} on {order.location}"
    frozen = "No data is deleted, and the order is not reconciled until the platform team"
    if revoke_request and not revoke_request.expired_at:
        message = f"The platform team has revoked the access of {place}. {frozen} runs `{revoke_request.undo_command}`."
    elif expired_at:
        message = (
            f"The access of {place} ended at {rfc3339(expired_at)}. {frozen} moves the namespace's expiresAt in"
            " spec.namespaceAssignments to a future date."
        )
    elif revoke_request and revoke_request.expired_at:
        message = (
            f"The access of {place} ended at {rfc3339(revoke_request.expired_at)}. {frozen} sets a future expiresAt,"
            f" or runs `{revoke_request.undo_command}`."
        )
    else:
        return None
    return GateFailure(reason=ACCESS_REVOKED, message=message, requeue_after=FROZEN_SECONDS)


def describe_end_date(order: OrderRef, plane: ControlPlane | None, now: datetime) -> str:
    """Returns the sentence with which a Ready order announces its namespace's end date, or an empty string."""
    entry = plane.assignment(order.namespace, order.cluster) if plane else None
    if entry is None or entry.expires_at is None or not entry.expires_soon(now):
        return ""
    return f"The namespace's access ends at {rfc3339(entry.expires_at)}, unless the platform team moves that date."


ORDER_RETURNED = GateFailure(
    reason=ACCESS_REVOKED,
    message="The access of an earlier order with this name was revoked, because it disappeared without a teardown. No"
    " data was deleted. The operator restores the access with new credentials, unless this order is paused.",
    requeue_after=FROZEN_SECONDS,
)
"""The refusal for an order whose own revoke request is being undone."""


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
            f" {manage_namespace_hint(plane.namespace)}."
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


# -- requirements of a kind --------------------------------------------------------------------------------------------
# What a kind needs of its ControlPlane. Admission runs the gates, and the watcher derives its events from the rest.

Location = tuple[str, str, str]
"""Cluster, namespace and name of an object. The management cluster's name is empty."""


class AwaitedDependency(Enum):
    """What an order can wait for, apart from its plane, its children and the orders that it refers to."""

    NAME = "an order of the plane is deleted that has one of its `Identity.names`"
    GRANT = "an order of any plane is deleted that has one of its `Identity.names`"
    STORE = "the plane's store becomes Ready"
    CLIENT_CERTIFICATE = "the client certificate for OpenBao is issued"
    OPENBAO = "OpenBao responds again"


@dataclass(frozen=True)
class Server:
    """A server that the plane names, such as its MariaDB. An order waits until its condition `Ready` is True."""

    resource: Kind
    location: Callable[[ControlPlane], Location]


@dataclass(frozen=True, kw_only=True)
class PlaneRequirements:
    """Declares which parts of its ControlPlane a kind depends on, and which gates the plane has to pass.

    check_assignment    the first gate, which checks the namespace assignment. An order that fails it is frozen
    gates               the gates after it, in order
    ignored_fields      dotted paths in `ControlPlaneSpec` that the kind never reads. An edit of any other field
                        reconciles it
    remote_only_fields  paths that only the orders outside Keystone's cluster read
    reads_roles         the kind reads `allowedRoles` of its namespace's entry
    retains_projects    the kind reads `retainProjects` of that entry, although it may need no entry
    manages_projects    the kind reads `retainProjects` and the quotas of its namespace's entry, and `quotaEndpoints`
    secrets             the Secrets that the plane names and the kind reads
    follows             other objects that the plane names, by kind. A change of their status reconciles the kind's
                        orders
    nested_secrets      the names of the Secrets in the spec of a followed object, by its kind. They are followed too
    awaits              the reasons with which an order waits for each dependency. The watcher ends these waits
    """

    check_assignment: Callable[[OrderRef, str, ControlPlane | None], GateFailure | None] = check_namespace_assigned
    gates: tuple[Callable[[ControlPlane], GateFailure | None], ...] = ()
    ignored_fields: tuple[str, ...] = ()
    remote_only_fields: tuple[str, ...] = ()
    reads_roles: bool = False
    retains_projects: bool = False
    manages_projects: bool = False
    secrets: Callable[[ControlPlane], Iterable[Location]] = lambda _plane: ()
    follows: Mapping[Kind, Callable[[ControlPlane], Iterable[Location]]] = field(default_factory=dict)
    nested_secrets: Mapping[Kind, Callable[[Mapping[str, Any]], Iterable[str]]] = field(default_factory=dict)
    awaits: Mapping[AwaitedDependency | Server, tuple[str, ...]] = field(default_factory=dict)
