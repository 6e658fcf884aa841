"""The systems that only some kinds of order need. An absent one is a failure only if such an order exists."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from worker.cli.doctor.check import Check, fail, warn
from worker.cli.orders import Order
from workflows.api import kinds
from workflows.api.kinds import Kind

AREA = "management"

STORE_DISABLES = (
    "MariaDBDatabase, KeystoneService with an account, and with backup.enabled also KeystoneUser,"
    " KeystoneApplicationCredential and RabbitMQVhost"
)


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

    resources  its kinds
    disables   a text for the report that names the kinds of order that do not work without it
    """

    name: str
    resources: tuple[Kind, ...]
    disables: str
    needed_by: Callable[[Order], bool]
    remedy: str


SYSTEMS = (
    OptionalSystem(
        "K-ORC's RoleAssignment",
        (kinds.KORC_ROLE_ASSIGNMENT,),
        "KeystoneRoleAssignment, KeystoneApplicationCredential, and KeystoneService with roles",
        _needs_roles,
        "install a K-ORC that is newer than 2.6.0",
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
        "install External Secrets with its generators; users and credentials do without it by backup.enabled=false",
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


def checks(unserved: Collection[Kind], orders: Sequence[Order]) -> list[Check]:
    """Returns one result for each system that lacks a CRD. `unserved` are the kinds that the cluster lacks."""
    results = []
    for system in SYSTEMS:
        missing = [kind for kind in system.resources if kind in unserved]
        if len(missing) == len(system.resources):
            state = "is not installed"
        else:
            state = f"does not serve {', '.join(f'{kind.kind} ({kind.api_version})' for kind in missing)}"
        if missing:
            needing = list(filter(system.needed_by, orders))
            results.append(absence(AREA, f"{system.name} {state}", system.disables, needing, system.remedy))
    return results


def absence(area: str, fact: str, disables: str, needing: Sequence[Order], remedy: str) -> Check:
    """Returns the result for a missing system: a failure if some orders are `needing` it, and otherwise a warning."""
    text = f"{fact}, which disables {disables}"
    if not needing:
        return warn(area, f"{text}; no order needs it")
    more = f" and {len(needing) - 1} more" if len(needing) > 1 else ""
    return fail(area, f"{text}; it is needed by {needing[0].ref.workflow_id}{more}", remedy)
