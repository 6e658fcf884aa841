"""The kinds that c5c3-orders serves. Worker, watcher and command line receive this registry as an argument."""

from workflows.api.kinds import KEYSTONE_APPLICATION_CREDENTIAL, KEYSTONE_PROJECT, KEYSTONE_ROLE_ASSIGNMENT
from workflows.keystoneproject.reasons import REFERENCED_BY_ASSIGNMENTS, REFERENCED_BY_CREDENTIALS
from workflows.keystoneproject.teardown import KeystoneProjectTeardown
from workflows.keystoneproject.workflow import KeystoneProject
from workflows.keystoneservice.teardown import KeystoneServiceTeardown
from workflows.keystoneservice.workflow import KeystoneService
from workflows.mariadbdatabase.teardown import MariaDBDatabaseTeardown
from workflows.mariadbdatabase.workflow import MariaDBDatabase
from workflows.reconcile.kind import Reference, Registry

REGISTRY = Registry(
    KeystoneProject,
    KeystoneProjectTeardown,
    KeystoneService,
    KeystoneServiceTeardown,
    MariaDBDatabase,
    MariaDBDatabaseTeardown,
    unserved=(
        Reference(KEYSTONE_ROLE_ASSIGNMENT, ("projectRef",), KEYSTONE_PROJECT, REFERENCED_BY_ASSIGNMENTS, "project"),
        Reference(
            KEYSTONE_APPLICATION_CREDENTIAL, ("projectRef",), KEYSTONE_PROJECT, REFERENCED_BY_CREDENTIALS, "project"
        ),
    ),
)
