"""The kinds that c5c3-orders manages. The worker and the watcher receive this registry as an argument."""

from collections.abc import Collection

from activities.api.declaration import Registry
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

REGISTRY = Registry(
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
)
"""The kinds of orders."""


def with_planes(namespaces: Collection[str]) -> Registry:
    """Returns a registry that also manages the ControlPlanes of these namespaces."""
    return Registry(*REGISTRY.workflows, ControlPlaneWorkflow, only_in={ControlPlaneWorkflow.kind.name: namespaces})


def served_kinds(plane_namespaces: Collection[str] | None, *, rotations: bool) -> Registry:
    """Returns the registry for an installation's settings.

    plane_namespaces  the namespaces whose ControlPlanes are managed. With None, the registry lacks that kind
    rotations         False leaves CredentialRotations to CobaltCore
    """
    registry = REGISTRY if plane_namespaces is None else with_planes(plane_namespaces)
    return registry if rotations else registry.without_kind(CredentialRotation.kind.resource)
