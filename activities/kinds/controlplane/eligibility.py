"""Decides which ControlPlanes c5c3-orders may manage, and detects conflicts with other ControlPlanes or CobaltCore.

It manages a ControlPlane whose Keystone has `mode: External`, or that has only a database or a broker. It never manages
one with CobaltCore's finalizer, and writes nothing while CobaltCore's operator is running. If two ControlPlanes in a
namespace conflict, CobaltCore's wins, and otherwise the older one.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from activities.api.children.naming import REFERENCE_LEASE
from activities.api.orders import conditions, gates
from activities.api.orders.references import Spec
from activities.api.orders.verdict import Verdict, not_ready
from activities.api.planes.controlplane import REFERENCE_FINALIZER, ControlPlane, parse_plane_without_entries
from activities.api.steps.decision import Body
from activities.kinds.controlplane import reasons

_RENEWED_WITHIN = timedelta(minutes=1)
"""How long CobaltCore counts as running after renewing its Lease.

It renews every two seconds, and the margin allows for clock skew.
"""
_READY_REASONS = (conditions.ALL_READY, conditions.NOT_ALL_READY, conditions.PAUSED)

UNSERVED = (
    "is no longer managed, because its namespace is not served. Its status is out of date, and the chart does not"
    " protect its namespace from deletion, which would destroy the resources of all its tenants"
)
"""Follows the name of a ControlPlane that has our status and is outside the served namespaces."""


def is_manageable(plane: Body) -> bool:
    if _is_managed_by_cobaltcore(plane):
        return False
    spec = plane.get("spec") or {}
    return _is_external(spec) or has_only_infrastructure(spec)


def has_our_status(plane: Body) -> bool:
    """True if c5c3-orders has reconciled the ControlPlane, and CobaltCore has not taken it over since.

    CobaltCore adds its finalizer before it writes this status, so a running CobaltCore needs no check of its own.
    The conditions that a person sets do not include `Ready` with one of our reasons.
    """
    stored = (plane.get("status") or {}).get("conditions") or ()
    reported = any(each.get("type") == conditions.READY and each.get("reason") in _READY_REASONS for each in stored)
    return reported and is_manageable(plane)


def has_only_infrastructure(spec: Spec) -> bool:
    """True for a ControlPlane with a database or a broker, and without a Keystone."""
    if "keystone" in (spec.get("services") or {}):
        return False
    infrastructure = spec.get("infrastructure") or {}
    return "database" in infrastructure or "messaging" in infrastructure


def check_duplicate_plane(plane: ControlPlane, neighbours: Sequence[Body]) -> Verdict | None:
    """Returns a False condition if another ControlPlane in the namespace takes precedence, and otherwise None.

    Two External ControlPlanes in one namespace would overwrite each other's Secret for K-ORC.
    """
    rivals = [
        other for other in neighbours if _is_external(other.get("spec") or {}) or _is_managed_by_cobaltcore(other)
    ]
    first = _name_with_precedence(rivals)
    if first in ("", plane.metadata.name):
        return None
    message = (
        f"Namespace {plane.namespace} already has ControlPlane {first}, and only one ControlPlane with a Keystone is"
        " supported per namespace. Move this ControlPlane to its own namespace."
    )
    return not_ready(reasons.ADMIN_CREDENTIAL_READY, reasons.DUPLICATE, message)


def check_duplicate_database(plane: ControlPlane, neighbours: Sequence[Body]) -> Verdict | None:
    """Returns a False condition if another ControlPlane's database in the namespace takes precedence, or else None.

    OpenBao has only one database connection for each namespace.
    """
    first = _name_with_precedence(
        [other for other in neighbours if parse_plane_without_entries(other).issues_credentials]
    )
    if first in ("", plane.metadata.name):
        return None
    message = (
        f"ControlPlane {plane.namespace}/{first} already has a database, and OpenBao has only one database connection"
        " per namespace. Move this ControlPlane and its MariaDB to their own namespace."
    )
    return not_ready(reasons.DB_CREDENTIALS_READY, reasons.DUPLICATE, message)


def check_cobaltcore_running(condition: str, lease: Body | None, now: datetime) -> Verdict | None:
    """Returns a False condition while CobaltCore's operator is running, as its leader election's Lease shows."""
    if lease is None:
        return None
    spec = lease.get("spec") or {}
    if not spec.get("holderIdentity") or not spec.get("renewTime"):
        return None
    if now - datetime.fromisoformat(spec["renewTime"]) > _RENEWED_WITHIN:
        return None
    message = (
        f"CobaltCore is running (it is renewing the Lease {lease['metadata']['namespace']}/{REFERENCE_LEASE}) and"
        " manages all ControlPlanes, so c5c3-orders makes no changes. Scale CobaltCore to zero, or turn off"
        f" ControlPlane management in c5c3-orders (enabled by {gates.SERVE})."
    )
    return not_ready(condition, reasons.REFERENCE_RUNNING, message)


def _is_external(spec: Spec) -> bool:
    keystone = (spec.get("services") or {}).get("keystone") or {}
    return bool(keystone.get("mode") == "External")


def _name_with_precedence(planes: Sequence[Body]) -> str:
    if not planes:
        return ""
    return str(min(planes, key=_precedence_key)["metadata"]["name"])


def _is_managed_by_cobaltcore(plane: Body) -> bool:
    return REFERENCE_FINALIZER in (plane["metadata"].get("finalizers") or ())


def _precedence_key(plane: Body) -> tuple[bool, str, str]:
    """Sorts CobaltCore's ControlPlanes first, and then the oldest."""
    return not _is_managed_by_cobaltcore(plane), plane["metadata"]["creationTimestamp"], plane["metadata"]["name"]
