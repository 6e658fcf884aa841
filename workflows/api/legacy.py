"""Supports ControlPlanes that became Ready before admin credentials were recorded (`workflows.api.probed_login`).

Such a plane has a True `AdminCredentialReady` and no record, until its first probe after the upgrade.
"""

from __future__ import annotations

from workflows.api.controlplane import ADMIN_CREDENTIAL_READY, ControlPlane
from workflows.api.plane_spec import ExternalKeystone, SecretKeyRef


def with_unready_admin(plane: ControlPlane, reason: str) -> ControlPlane:
    """Returns the plane with `AdminCredentialReady` set to False."""
    change = {"status": "False", "reason": reason}
    conditions = tuple(
        condition.model_copy(update=change) if condition.type == ADMIN_CREDENTIAL_READY else condition
        for condition in plane.status.conditions
    )
    return plane.model_copy(update={"status": plane.status.model_copy(update={"conditions": conditions})})


def last_probed_keystone(plane: ControlPlane) -> ExternalKeystone:
    """Returns the plane's external Keystone, with K-ORC's copy of the CA in place of the bundle that the spec names."""
    external = plane.spec.services.keystone.external
    if not external.ca_bundle_secret_ref.name:
        return external
    # Use K-ORC's copy of the CA, which changes only after a successful probe. The original Secret can be edited at any
    # time without a change to the spec.
    copy = SecretKeyRef(name=plane.cred_ref["secretName"], key="cacert")
    return external.model_copy(update={"ca_bundle_secret_ref": copy})
