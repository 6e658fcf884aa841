"""Lists the kinds of order that can live on a target cluster."""

from collections.abc import Mapping

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.api.specs.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from activities.api.specs.keystonecatalogentry import KeystoneCatalogEntrySpec
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.specs.keystoneroleassignment import KeystoneRoleAssignmentSpec
from activities.api.specs.keystoneuser import KeystoneUserSpec
from activities.api.specs.mariadbdatabase import MariaDBDatabaseSpec
from activities.api.specs.rabbitmqvhost import RabbitMQVhostSpec
from activities.api.validation.order import OrderSpec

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
