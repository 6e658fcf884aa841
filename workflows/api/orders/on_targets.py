"""Lists the kinds of order that can live on a target cluster."""

from __future__ import annotations

from collections.abc import Mapping

from workflows.api import kinds
from workflows.api.kinds import Kind
from workflows.api.orders.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from workflows.api.orders.keystonecatalogentry import KeystoneCatalogEntrySpec
from workflows.api.orders.keystoneproject import KeystoneProjectSpec
from workflows.api.orders.keystoneroleassignment import KeystoneRoleAssignmentSpec
from workflows.api.orders.keystoneuser import KeystoneUserSpec
from workflows.api.orders.mariadbdatabase import MariaDBDatabaseSpec
from workflows.api.orders.rabbitmqvhost import RabbitMQVhostSpec
from workflows.api.validation.order import OrderSpec

SPECS: Mapping[Kind, type[OrderSpec]] = {
    kinds.KEYSTONE_APPLICATION_CREDENTIAL: KeystoneApplicationCredentialSpec,
    kinds.KEYSTONE_CATALOG_ENTRY: KeystoneCatalogEntrySpec,
    kinds.KEYSTONE_PROJECT: KeystoneProjectSpec,
    kinds.KEYSTONE_ROLE_ASSIGNMENT: KeystoneRoleAssignmentSpec,
    kinds.KEYSTONE_USER: KeystoneUserSpec,
    kinds.MARIADB_DATABASE: MariaDBDatabaseSpec,
    kinds.RABBITMQ_VHOST: RabbitMQVhostSpec,
}
"""The model of each kind's spec. The kinds' declarations have the same models, but are slow to import."""
