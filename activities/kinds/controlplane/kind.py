"""ControlPlane: a plane that no other operator serves. Its Keystone is External, or it has none.

It has no finalizer and no teardown, and its objects have no owner references. Replacing a plane must not delete the
logins with which K-ORC manages its orders' resources.
"""

from collections.abc import Iterator

from activities.api import kinds
from activities.api.controlplane import ControlPlane
from activities.api.declaration import Identity, OrderKind
from activities.api.gates import GateFailure, Location, PlaneRequirements, check_plane_valid, plane_not_found
from activities.api.order import OrderRef
from activities.api.plane_spec import ControlPlaneSpec
from activities.api.removal import ChildDeclaration
from activities.api.steps import ConditionType, Step
from activities.keystone.declared import DOMAINS, ROLES
from activities.kinds.controlplane import eligibility, logins, manifests, reasons

_ADMIN = ConditionType(
    reasons.ADMIN_CREDENTIAL_READY,
    metric="ControlPlaneAdminCredential",
    error=reasons.LOGIN_ERROR,
    applies=lambda spec: not eligibility.has_only_infrastructure(spec),
)
_DATABASE = ConditionType(
    reasons.DB_CREDENTIALS_READY,
    metric="ControlPlaneDBCredentials",
    error=reasons.DATABASE_ERROR,
    applies=eligibility.has_only_infrastructure,
)

# With `errors=()`, a failed step is reported only on `Ready`. Setting the step's own condition to False would stop all
# orders, although the admin credential still works.
PROVISION = Step("provision_plane", "write the stores of {order}", _ADMIN, errors=())
PROBE = Step("probe_plane", "probe the admin login of {order}", _ADMIN, errors=())
CHECK_DATABASE = Step("check_plane_database", "check the database of {order}", _DATABASE, errors=())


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
    steps=(PROVISION, PROBE, CHECK_DATABASE),
    children=(ROLES, DOMAINS, ChildDeclaration(kinds.SECRET)),
    identity=Identity(marks=manifests.marks),
    removal=None,
)
