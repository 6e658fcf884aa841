"""The systems that only some kinds of order need.

An absent one is a failure only if a plane admits an order that needs it. A tenant can write any order, but an order
that its plane refuses would not be helped by installing anything.
"""

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.api.orders import gates
from activities.api.planes.controlplane import ControlPlane
from activities.keystone import role_assignment
from worker.cli.cluster.orders import Order
from worker.cli.doctor.check import Check, CheckState, fail, warn
from worker.cli.doctor.orders import is_frozen
from worker.cli.output.names import join_truncated

AREA = "management"

STORE_DISABLES = (
    "MariaDBDatabase, KeystoneService with an account, and (if backups are enabled) KeystoneUser,"
    " KeystoneApplicationCredential and RabbitMQVhost"
)


def allowed_orders(orders: Sequence[Order], planes: Sequence[ControlPlane]) -> list[Order]:
    """Returns the orders whose plane consents to their namespace, and has what they order."""
    by_key = {plane.key: plane for plane in planes}
    return [order for order in orders if _is_allowed(order, by_key.get(order.control_plane))]


def _is_allowed(order: Order, plane: ControlPlane | None) -> bool:
    if plane is None or is_frozen(order):
        return False
    if order.kind == kinds.KEYSTONE_SERVICE.kind:
        return plane.registers(order.namespace)
    if not plane.assigns(order.namespace, order.ref.cluster):
        return False
    if _is_database(order):
        return plane.issues_credentials
    if order.kind == kinds.RABBITMQ_VHOST.kind:
        messaging = plane.spec.infrastructure.messaging
        return messaging is not None and bool(messaging.cluster_ref.name)
    return plane.admin_credential_ready


def needs_store(order: Order) -> bool:
    """True if the order needs a secret store.

    Databases and KeystoneServices with an account always do. Other orders need a store only if backups are on, which
    the doctor infers from the reason `SecretStoreNotReady`.
    """
    return _is_database(order) or bool(order.spec.get("account")) or "SecretStoreNotReady" in order.reasons


def _is_database(order: Order) -> bool:
    return order.kind == kinds.MARIADB_DATABASE.kind


def _needs_roles(order: Order) -> bool:
    with_role = (kinds.KEYSTONE_ROLE_ASSIGNMENT.kind, kinds.KEYSTONE_APPLICATION_CREDENTIAL.kind)
    return order.kind in with_role or bool((order.spec.get("account") or {}).get("roles"))


class OptionalSystem(NamedTuple):
    """An operator that only some orders need.

    resources       its kinds
    disabled_kinds  a text for the report that names the kinds of order that do not work without it
    """

    name: str
    resources: tuple[Kind, ...]
    disabled_kinds: str
    needed_by: Callable[[Order], bool]
    remedy: str


SYSTEMS = (
    OptionalSystem(
        "K-ORC's RoleAssignment",
        (kinds.KORC_ROLE_ASSIGNMENT,),
        "KeystoneRoleAssignment, KeystoneApplicationCredential, and KeystoneService with roles",
        _needs_roles,
        f"install {role_assignment.NEEDED_KORC}",
    ),
    OptionalSystem(
        "K-ORC's Group",
        (kinds.KORC_KEYSTONE_GROUP,),
        "KeystoneRoleAssignment for a group",
        lambda order: order.kind == kinds.KEYSTONE_ROLE_ASSIGNMENT.kind and "group" in order.spec,
        "install all CustomResourceDefinitions of K-ORC",
    ),
    OptionalSystem(
        "External Secrets",
        (kinds.SECRET_STORE, kinds.PUSH_SECRET, kinds.EXTERNAL_SECRET, kinds.VAULT_DYNAMIC_SECRET),
        STORE_DISABLES,
        needs_store,
        f"install External Secrets with its generators, or disable backups ({gates.NO_BACKUP})",
    ),
    OptionalSystem("cert-manager", (kinds.CERTIFICATE,), "MariaDBDatabase", _is_database, "install cert-manager"),
    OptionalSystem(
        "mariadb-operator", (kinds.MARIADB, kinds.DATABASE), "MariaDBDatabase", _is_database, "install mariadb-operator"
    ),
    OptionalSystem(
        "RabbitMQ",
        (kinds.RABBITMQ_CLUSTER, kinds.BROKER_VHOST, kinds.BROKER_USER, kinds.BROKER_PERMISSION),
        "RabbitMQVhost",
        lambda order: order.kind == kinds.RABBITMQ_VHOST.kind,
        "install RabbitMQ's cluster operator and its Messaging Topology Operator",
    ),
)

OPTIONAL = frozenset({kinds.KORC_REGION, *(resource for system in SYSTEMS for resource in system.resources)})


def checks(missing_crds: Collection[Kind], orders: Sequence[Order]) -> list[Check]:
    """Returns one result for each system that lacks a CRD. `missing_crds` are the kinds that the cluster lacks."""
    results = []
    for system in SYSTEMS:
        missing = [kind for kind in system.resources if kind in missing_crds]
        if not missing:
            continue
        dependent_orders = list(filter(system.needed_by, orders))
        # Warn about a missing RoleAssignment CRD even if no order uses it yet, because the first team will need it.
        if missing == [kinds.KORC_ROLE_ASSIGNMENT] and not dependent_orders:
            results.append(warn(AREA, role_assignment.NO_LOGINS, system.remedy))
        elif len(missing) == len(system.resources):
            summary = f"{system.name} is not installed"
            results.append(
                report_missing_system(
                    AREA, summary, system.disabled_kinds, dependent_orders, system.remedy, system.name
                )
            )
        else:
            names = ", ".join(f"{kind.kind} ({kind.api_version})" for kind in missing)
            summary = f"{system.name} is missing the CRDs for {names}"
            results.append(report_missing_system(AREA, summary, system.disabled_kinds, dependent_orders, system.remedy))
    return results


def report_missing_system(
    area: str, summary: str, disabled_kinds: str, dependent_orders: Sequence[Order], remedy: str, system: str = ""
) -> Check:
    """Returns the result for a missing system: a failure if there are `dependent_orders`, and otherwise a warning.

    system  its name, if all of it is missing
    """
    text = f"{summary}, which disables {disabled_kinds}"
    if not dependent_orders:
        return Check(area=area, state=CheckState.WARN, text=f"{text}; no order needs it", unneeded=system)
    names = join_truncated([order.ref.workflow_id for order in dependent_orders], 1)
    return fail(area, f"{text}; it is needed by {names}", remedy)


def join_unneeded(results: Sequence[Check]) -> list[Check]:
    """Replaces the warnings about systems that no order needs by one warning."""
    joined = [check for check in results if not check.unneeded]
    if names := [check.unneeded for check in results if check.unneeded]:
        joined.append(
            warn(AREA, f"optional components that are not installed (no order needs them): {', '.join(names)}")
        )
    return joined
