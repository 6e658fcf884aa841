"""The gate of a MariaDBDatabase: the plane must issue database credentials."""

from __future__ import annotations

from workflows.api.controlplane import DB_CREDENTIALS_READY, ControlPlane
from workflows.api.meta import find_condition
from workflows.api.openbao import ONBOARDING
from workflows.mariadbdatabase import reasons
from workflows.reconcile import gates, settings
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS


def require_dynamic_credentials(plane: ControlPlane) -> gates.GateFailure | None:
    """Requires a shared MariaDB that the plane runs and whose credentials OpenBao already issues."""
    if not plane.issues_credentials:
        return gates.GateFailure(
            reason=reasons.DYNAMIC_UNAVAILABLE,
            message=f"ControlPlane {plane.key} does not issue database credentials to orders:"
            f" {_why_no_credentials(plane)}. Ask the platform team for a ControlPlane that offers databases, and"
            " use that one instead.",
            requeue_after=REFRESH_SECONDS,
        )
    if not plane.db_credentials_ready:
        message = (
            f"DBCredentialsReady of ControlPlane {plane.key} is not True yet. Its database must be onboarded with"
            f" {ONBOARDING}."
        )
        if reported := find_condition(plane.status.conditions, DB_CREDENTIALS_READY):
            message += f" The condition reports {reported.reason}."
        else:
            message += (
                f" If no other operator manages this ControlPlane, {settings.manage_namespace_hint(plane.namespace)}."
            )
        return gates.GateFailure(reason=reasons.WAITING_FOR_DB_CREDENTIALS, message=message, requeue_after=WAIT_SECONDS)
    return None


def _why_no_credentials(plane: ControlPlane) -> str:
    if plane.external:
        return "its Keystone is External, so there is no shared database"
    if plane.spec.services.keystone.dedicated_backing_services.database is not None:
        return "its Keystone has a dedicated database (spec.services.keystone.dedicatedBackingServices)"
    if plane.database is None or not plane.database.cluster_ref.name:
        return "it does not manage its database (spec.infrastructure.database has no clusterRef)"
    return "its credentials are Static (credentialsMode)"
