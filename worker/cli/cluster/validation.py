"""Validates each order that the CLI reads, with the worker's rules.

The CLI runs with the platform team's permissions, and a tenant can write anything into an order on its own cluster.
Invalid values count as unset, so they reach no request and no suggested command, and cannot make a command fail.
"""

from __future__ import annotations

from activities.clients.kube.cluster import Object
from worker.cli.output.errors import CommandError
from workflows.api import kinds
from workflows.api.kinds import Kind
from workflows.api.orders.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from workflows.api.orders.keystonecatalogentry import KeystoneCatalogEntrySpec
from workflows.api.orders.keystoneproject import KeystoneProjectSpec
from workflows.api.orders.keystoneroleassignment import KeystoneRoleAssignmentSpec
from workflows.api.orders.keystoneuser import KeystoneUserSpec
from workflows.api.orders.mariadbdatabase import MariaDBDatabaseSpec
from workflows.api.orders.rabbitmqvhost import RabbitMQVhostSpec
from workflows.api.validation.order import OrderSpec, is_addressable, validate_order

SPECS: dict[Kind, type[OrderSpec]] = {
    kinds.KEYSTONE_APPLICATION_CREDENTIAL: KeystoneApplicationCredentialSpec,
    kinds.KEYSTONE_CATALOG_ENTRY: KeystoneCatalogEntrySpec,
    kinds.KEYSTONE_PROJECT: KeystoneProjectSpec,
    kinds.KEYSTONE_ROLE_ASSIGNMENT: KeystoneRoleAssignmentSpec,
    kinds.KEYSTONE_USER: KeystoneUserSpec,
    kinds.MARIADB_DATABASE: MariaDBDatabaseSpec,
    kinds.RABBITMQ_VHOST: RabbitMQVhostSpec,
}
"""The kinds that can live on a target cluster. Their declarations have the same models, but are slow to import."""


class MalformedOrder(CommandError):
    """An object has a namespace or name that no API server accepts. The worker ignores it, so it has no children."""


def validated_body(kind: Kind, raw: Object) -> Object:
    """Returns the order's body without its invalid values. Raises `MalformedOrder`."""
    if kind not in SPECS:
        return raw
    meta = raw.get("metadata") if isinstance(raw, dict) else None
    if not isinstance(meta, dict) or not is_addressable(meta.get("namespace"), meta.get("name")):
        raise MalformedOrder(f"the cluster returned a {kind.kind} without a valid namespace and name")
    body = validate_order(SPECS[kind], {**raw, "kind": kind.kind}, on_target=False).body
    return {**body, "metadata": {"uid": "", **body["metadata"]}}
