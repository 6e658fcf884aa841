"""The workflows of all kinds. Importing them also declares their steps and compensations."""

# These modules implement the kinds' cutoffs, and the declarations that several kinds share.
import activities.delivery.steps.stores
import activities.keystone.steps.deletion
import activities.keystone.steps.drift
import activities.revoke.cutoffs.databases
import activities.revoke.cutoffs.keystone
import activities.revoke.cutoffs.vhosts  # noqa: F401
from activities.api.orders.declaration import DeclaredKinds
from activities.engine.steps import Registry
from workflows.controlplane.workflow import ControlPlane as ControlPlaneWorkflow
from workflows.credentialrotation.workflow import CredentialRotation
from workflows.keystoneapplicationcredential.teardown import KeystoneApplicationCredentialTeardown
from workflows.keystoneapplicationcredential.workflow import KeystoneApplicationCredential
from workflows.keystonecatalogentry.teardown import KeystoneCatalogEntryTeardown
from workflows.keystonecatalogentry.workflow import KeystoneCatalogEntry
from workflows.keystoneproject.teardown import KeystoneProjectTeardown
from workflows.keystoneproject.workflow import KeystoneProject
from workflows.keystoneroleassignment.teardown import KeystoneRoleAssignmentTeardown
from workflows.keystoneroleassignment.workflow import KeystoneRoleAssignment
from workflows.keystoneservice.teardown import KeystoneServiceTeardown
from workflows.keystoneservice.workflow import KeystoneService
from workflows.keystoneuser.teardown import KeystoneUserTeardown
from workflows.keystoneuser.workflow import KeystoneUser
from workflows.mariadbdatabase.teardown import MariaDBDatabaseTeardown
from workflows.mariadbdatabase.workflow import MariaDBDatabase
from workflows.rabbitmqvhost.teardown import RabbitMQVhostTeardown
from workflows.rabbitmqvhost.workflow import RabbitMQVhost

_WORKFLOWS = (
    KeystoneProject,
    KeystoneProjectTeardown,
    KeystoneService,
    KeystoneServiceTeardown,
    MariaDBDatabase,
    MariaDBDatabaseTeardown,
    KeystoneUser,
    KeystoneUserTeardown,
    KeystoneRoleAssignment,
    KeystoneRoleAssignmentTeardown,
    KeystoneApplicationCredential,
    KeystoneApplicationCredentialTeardown,
    KeystoneCatalogEntry,
    KeystoneCatalogEntryTeardown,
    RabbitMQVhost,
    RabbitMQVhostTeardown,
    CredentialRotation,
    ControlPlaneWorkflow,
)


def with_workflows(kinds: DeclaredKinds) -> Registry:
    """Returns the registry that a worker needs for these kinds."""
    return Registry(*(each for each in _WORKFLOWS if each.kind in kinds), only_in=kinds.only_in)
