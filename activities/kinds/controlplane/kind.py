"""ControlPlane: a plane that no other operator serves. Its Keystone is External, or it has none.

It has no finalizer and no teardown, and its objects have no owner references. Replacing a plane must not delete the
logins with which K-ORC manages its orders' resources.
"""

from collections.abc import Iterator

from activities.api.children.removal import ChildDeclaration
from activities.api.kubernetes import kinds
from activities.api.orders.declaration import ConditionType, Identity, OrderKind
from activities.api.orders.gates import GateFailure, Location, PlaneRequirements, check_plane_valid, plane_not_found
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import ControlPlaneSpec
from activities.keystone.declared import DOMAINS, ROLES
from activities.kinds.controlplane import eligibility, logins, manifests, reasons

ADMIN_CREDENTIAL_READY = ConditionType(
    reasons.ADMIN_CREDENTIAL_READY,
    metric="ControlPlaneAdminCredential",
    error=reasons.LOGIN_ERROR,
    applies=lambda spec: not eligibility.has_only_infrastructure(spec),
)
DB_CREDENTIALS_READY = ConditionType(
    reasons.DB_CREDENTIALS_READY,
    metric="ControlPlaneDBCredentials",
    error=reasons.DATABASE_ERROR,
    applies=eligibility.has_only_infrastructure,
)


def _require_valid_plane(_ref: OrderRef, plane_key: str, plane: ControlPlane | None) -> GateFailure | None:
    """Requires only that the plane exists and is valid, because it needs no namespace assignment."""
    return check_plane_valid(plane) if plane else plane_not_found(plane_key)


def _watched_secrets(plane: ControlPlane) -> Iterator[Location]:
    """Yields cluster, namespace and name of each Secret whose change requests a reconciliation of the plane."""
    if not plane.external:
        # There are no Secrets to watch, because the admin credential is probed only for an External Keystone.
        return
    for name in logins.secret_names(plane):
        yield "", plane.namespace, name


KIND = OrderKind(
    resource=kinds.CONTROL_PLANE,
    spec=ControlPlaneSpec,
    reasons=reasons,
    selects=eligibility.is_manageable,
    plane=PlaneRequirements(check_assignment=_require_valid_plane, secrets=_watched_secrets),
    conditions=(ADMIN_CREDENTIAL_READY, DB_CREDENTIALS_READY),
    children=(ROLES, DOMAINS, ChildDeclaration(kinds.SECRET)),
    identity=Identity(marks=manifests.marks),
    removal=None,
)
