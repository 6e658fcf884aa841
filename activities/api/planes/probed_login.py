"""The admin credential of a served ControlPlane that was probed last."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from pydantic import ValidationError

from activities.api.kubernetes.meta import Model, find_condition
from activities.api.planes.controlplane import ADMIN_CREDENTIAL_READY, ControlPlane
from activities.api.planes.plane_spec import AdminCredential, ExternalKeystone, SecretKeyRef

# -- legacy ------------------------------------------------------------------------------------------------------------
# Supports ControlPlanes that became Ready before admin credentials were recorded.
#
# Such a plane has a True `AdminCredentialReady` and no record, until its first probe after the upgrade.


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


# -- probed login ------------------------------------------------------------------------------------------------------
# The login of a served plane that was probed last, and the plane as its orders receive it.
#
# An edit of a plane is in its spec at once, and may be a typing error. So a served plane records each login that has
# passed its probe on a Lease, and orders take URL, region, names and CA from that record. The record outlives the plane
# and its status. It has no secret.

SUFFIX = "probed-login"
"""The Lease is `<plane>-probed-login`."""
RECORD = "c5c3.io/probed-login"
"""Annotation of the Lease: a `ProbedLogin` as JSON."""
WAITING_FOR_KORC = "WaitingForKORC"


class ProbedLogin(Model):
    """A login that Keystone has accepted as an administrator's.

    digest       identifies the login, with its secret and its CA
    keystone_id  the id of the role `admin`, which is random in each Keystone
    external     its `caBundleSecretRef` names the probed copy of the CA, and is empty without a CA
    """

    digest: str
    keystone_id: str
    recorded_at: datetime
    has_password: bool
    region: str
    external: ExternalKeystone
    admin_credential: AdminCredential


def lease_name(plane: ControlPlane) -> str:
    return f"{plane.metadata.name}-{SUFFIX}"


def record_from_lease(lease: Mapping[str, Any] | None) -> ProbedLogin | None:
    return record_from_annotations(lease["metadata"].get("annotations") or {}) if lease else None


def record_from_annotations(annotations: Mapping[str, str]) -> ProbedLogin | None:
    """Returns the record in a Lease's annotations, or None. The next probe replaces an unreadable record."""
    try:
        return ProbedLogin.model_validate_json(annotations.get(RECORD, ""))
    except ValidationError:
        return None


def with_verified_credential(plane: ControlPlane, record: ProbedLogin | None) -> ControlPlane:
    """Returns the plane with the recorded login in place of the login in its spec. All other fields are current."""
    if record is None:
        return _without_verified_credential(plane)
    korc = plane.spec.korc.model_copy(update={"admin_credential": record.admin_credential})
    spec = _with_external_keystone(plane, record.external).spec.model_copy(
        update={"region": record.region, "korc": korc}
    )
    return plane.model_copy(update={"spec": spec, "keystone_id": record.keystone_id})


def is_ready_for_current_spec(plane: ControlPlane) -> bool:
    """True if `AdminCredentialReady` is True, and the spec has not been edited since it was written."""
    condition = find_condition(plane.status.conditions, ADMIN_CREDENTIAL_READY)
    if condition is None or condition.status != "True":
        return False
    return condition.observed_generation in (None, plane.metadata.generation)


def _without_verified_credential(plane: ControlPlane) -> ControlPlane:
    # No verified credential is recorded yet, so ignore a True condition if the spec has been edited since it was set.
    if plane.admin_credential_ready and not is_ready_for_current_spec(plane):
        plane = with_unready_admin(plane, WAITING_FOR_KORC)
    return _with_external_keystone(plane, last_probed_keystone(plane))


def _with_external_keystone(plane: ControlPlane, external: ExternalKeystone) -> ControlPlane:
    keystone = plane.spec.services.keystone.model_copy(update={"external": external})
    services = plane.spec.services.model_copy(update={"keystone": keystone})
    return plane.model_copy(update={"spec": plane.spec.model_copy(update={"services": services})})
