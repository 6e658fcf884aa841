"""MariaDBDatabase: a schema on the shared MariaDB, and a credential for it that OpenBao issues."""

from collections.abc import Iterator

from activities.api.children.removal import ChildDeclaration
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import MARIADB
from activities.api.kubernetes.meta import find_condition
from activities.api.orders import gates
from activities.api.orders.declaration import AccessCutoff, ConditionType, Identity, OrderKind, Removal
from activities.api.orders.gates import AwaitedDependency, Location, PlaneRequirements, Server
from activities.api.orders.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import DB_CREDENTIALS_READY, ControlPlane
from activities.api.planes.openbao import ONBOARDING
from activities.api.specs.mariadbdatabase import MariaDBDatabaseSpec
from activities.kinds.mariadbdatabase import delivery, manifests, reasons, removal

# -- gates -------------------------------------------------------------------------------------------------------------
# The gate of a MariaDBDatabase: the plane must issue database credentials.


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
                f" If no other operator manages this ControlPlane, {gates.manage_namespace_hint(plane.namespace)}."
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


# -- the ControlPlane --------------------------------------------------------------------------------------------------
# Declares what a MariaDBDatabase needs of its plane, and which changes there have the order reconciled.


def _mariadb_location(plane: ControlPlane) -> Location:
    name = plane.database.cluster_ref.name if plane.database else ""
    return plane.keystone_cluster, plane.keystone_namespace, name


def _ca_secrets(plane: ControlPlane) -> Iterator[Location]:
    if authority := delivery.ca_secret(plane):
        yield plane.keystone_cluster, plane.keystone_namespace, authority


PLANE_USE = PlaneRequirements(
    gates=(require_dynamic_credentials,),
    ignored_fields=(
        "region",
        "korc",
        "services.keystone.public_endpoint",
        "services.keystone.gateway",
        "infrastructure.messaging",
        "infrastructure.published_messaging_endpoint",
    ),
    remote_only_fields=("infrastructure.published_database_endpoint",),
    secrets=_ca_secrets,
    awaits={
        AwaitedDependency.NAME: (reasons.COLLISION,),
        AwaitedDependency.CLIENT_CERTIFICATE: (reasons.WAITING_FOR_CERTIFICATE, reasons.OPENBAO_ERROR),
        AwaitedDependency.OPENBAO: (reasons.OPENBAO_ERROR,),
        Server(MARIADB, _mariadb_location): (reasons.CLUSTER_NOT_READY,),
    },
)


# -- the declaration ---------------------------------------------------------------------------------------------------
#

DATABASE_READY = ConditionType(
    reasons.DATABASE_READY,
    metric="MariaDBDatabaseProvision",
    error=reasons.OPENBAO_ERROR,
    invalid=reasons.NAME_INVALID,
    collision=reasons.COLLISION,
)
DELIVERY_READY = ConditionType(
    reasons.DELIVERY_READY, metric="MariaDBDatabaseDelivery", error=reasons.DELIVERY_ERROR, collision=reasons.COLLISION
)
DROP_USERS = AccessCutoff(
    "revoke its database users and close their connections", kinds.VAULT_DYNAMIC_SECRET, by_name=True
)


def skipped_delivery(provision: Verdict) -> Verdict:
    """Returns `DeliveryReady` for a delivery that is skipped because `DatabaseReady` is False."""
    message = f"There is no credential to deliver while DatabaseReady reports {provision.reason}."
    return not_ready(reasons.DELIVERY_READY, reasons.WAITING_FOR_CREDENTIALS, message, provision.requeue_after)


KIND = OrderKind(
    resource=kinds.MARIADB_DATABASE,
    spec=MariaDBDatabaseSpec,
    reasons=reasons,
    plane=PLANE_USE,
    conditions=(DATABASE_READY, DELIVERY_READY),
    children=(*removal.CHILDREN, ChildDeclaration(kinds.SECRET)),
    identity=Identity(
        marks=manifests.marks,
        claim=manifests.wanted_claim,
        retains_claim=True,
        # Only one ControlPlane in a namespace can issue database credentials.
        records_plane=lambda child, plane: child.kind == kinds.VAULT_DYNAMIC_SECRET and plane.issues_credentials,
        names=lambda ref, spec: {kinds.DATABASE: spec.effective_name(ref.name)},
        # The generator and the teardown's record come first, because their order has users of the OpenBao role.
        fixed_children=(
            (kinds.VAULT_DYNAMIC_SECRET, "credentials"),
            (kinds.LEASE, "unrevoked"),
            (kinds.DATABASE, "database"),
        ),
    ),
    removal=Removal(
        "remove_database",
        deletes="the order's database users and, if its deletionPolicy is Delete, the schema and its data",
        by_name=True,
    ),
    credential=delivery.live_credential,
    lifetime=delivery.lifetime,
    cutoffs=(DROP_USERS,),
    is_slow=True,
)
