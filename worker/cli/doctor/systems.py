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
    """A user's status shows whether the worker backs it up, so the doctor needs no setting for that."""
    return _is_database(order) or bool(order.spec.get("account")) or "SecretStoreNotReady" in order.reasons


def _is_database(order: Order) -> bool:
    return order.kind == kinds.MARIADB_DATABASE.kind


def _needs_roles(order: Order) -> bool:
    with_role = (kinds.KEYSTONE_ROLE_ASSIGNMENT.kind, kinds.KEYSTONE_APPLICATION_CREDENTIAL.kind)
    return order.kind in with_role or bool((order.spec.get("account") or {}).get("roles"))


class System(NamedTuple):
    """`disables` names the orders for which `needed_by` is True."""

    name: str
    resources: tuple[Kind, ...]
    disables: str
    needed_by: Callable[[Order], bool]
    remedy: str


SYSTEMS = (
    System(
        "K-ORC's RoleAssignment",
        (kinds.KORC_ROLE_ASSIGNMENT,),
        "KeystoneRoleAssignment, KeystoneApplicationCredential, and KeystoneService with roles",
        _needs_roles,
        "install a K-ORC that is newer than 2.6.0",
    ),
    System(
        "K-ORC's Group",
        (kinds.KORC_KEYSTONE_GROUP,),
        "KeystoneRoleAssignment for a group",
        lambda order: order.kind == kinds.KEYSTONE_ROLE_ASSIGNMENT.kind and "group" in order.spec,
        "install all CustomResourceDefinitions of K-ORC",
    ),
    System(
        "External Secrets",
        (kinds.SECRET_STORE, kinds.PUSH_SECRET, kinds.EXTERNAL_SECRET, kinds.VAULT_DYNAMIC_SECRET),
        STORE_DISABLES,
        needs_store,
        "install External Secrets with its generators; users and credentials do without it by backup.enabled=false",
    ),
    System("cert-manager", (kinds.CERTIFICATE,), "MariaDBDatabase", _is_database, "install cert-manager"),
    System(
        "mariadb-operator", (kinds.MARIADB, kinds.DATABASE), "MariaDBDatabase", _is_database, "install mariadb-operator"
    ),
    System(
        "RabbitMQ",
        (kinds.RABBITMQ_CLUSTER, kinds.BROKER_VHOST, kinds.BROKER_USER, kinds.BROKER_PERMISSION),
        "RabbitMQVhost",
        lambda order: order.kind == kinds.RABBITMQ_VHOST.kind,
        "install RabbitMQ's cluster operator and its Messaging Topology Operator",
    ),
)

OPTIONAL = frozenset({kinds.KORC_REGION, *(resource for system in SYSTEMS for resource in system.resources)})


def checks(unserved: Collection[Kind], orders: Sequence[Order]) -> list[Check]:
    """One line for each system that lacks a kind."""
    found = []
    for system in SYSTEMS:
        missing = [each for each in system.resources if each in unserved]
        if len(missing) == len(system.resources):
            state = "is not installed"
        else:
            state = f"does not serve {', '.join(f'{each.kind} ({each.api_version})' for each in missing)}"
        if missing:
            needing = list(filter(system.needed_by, orders))
            found.append(absence(AREA, f"{system.name} {state}", system.disables, needing, system.remedy))
    return found


def absence(area: str, fact: str, disables: str, needing: Sequence[Order], remedy: str) -> Check:
    text = f"{fact}, which disables {disables}"
    if not needing:
        return warn(area, f"{text}; no order needs it")
    more = f" and {len(needing) - 1} more" if len(needing) > 1 else ""
    return fail(area, f"{text}; it is needed by {needing[0].ref.workflow_id}{more}", remedy)
