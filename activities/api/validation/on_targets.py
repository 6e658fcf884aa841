"""Lists the kinds of order that can live on a target cluster."""

from collections.abc import Mapping

from activities.api import kinds
from activities.api.kinds import Kind
from activities.api.validation.order import OrderSpec
from activities.kinds.keystoneapplicationcredential.spec import KeystoneApplicationCredentialSpec
from activities.kinds.keystonecatalogentry.spec import KeystoneCatalogEntrySpec
from activities.kinds.keystoneproject.spec import KeystoneProjectSpec
from activities.kinds.keystoneroleassignment.spec import KeystoneRoleAssignmentSpec
from activities.kinds.keystoneuser.spec import KeystoneUserSpec
from activities.kinds.mariadbdatabase.spec import MariaDBDatabaseSpec
from activities.kinds.rabbitmqvhost.spec import RabbitMQVhostSpec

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
