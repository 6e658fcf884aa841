"""The modules whose functions implement the declarations of `workflows.registry`."""

import activities.delivery.steps.stores
import activities.engine.teardown
import activities.keystone.steps.cutoffs
import activities.keystone.steps.removal
import activities.keystone.steps.resync
import activities.kinds.controlplane.steps
import activities.kinds.credentialrotation.steps
import activities.kinds.keystoneapplicationcredential.steps
import activities.kinds.keystonecatalogentry.steps
import activities.kinds.keystoneproject.steps
import activities.kinds.keystoneroleassignment.steps
import activities.kinds.keystoneservice.steps.account
import activities.kinds.keystoneservice.steps.catalog
import activities.kinds.keystoneservice.steps.publish
import activities.kinds.keystoneuser.steps
import activities.kinds.mariadbdatabase.steps.delivery
import activities.kinds.mariadbdatabase.steps.provision
import activities.kinds.mariadbdatabase.teardown
import activities.kinds.rabbitmqvhost.steps.provision
import activities.kinds.rabbitmqvhost.teardown
from activities.engine.functions import StepFunctions

FUNCTIONS = StepFunctions(
    activities.delivery.steps.stores,
    activities.engine.teardown,
    activities.keystone.steps.cutoffs,
    activities.keystone.steps.removal,
    activities.keystone.steps.resync,
    activities.kinds.controlplane.steps,
    activities.kinds.credentialrotation.steps,
    activities.kinds.keystoneapplicationcredential.steps,
    activities.kinds.keystonecatalogentry.steps,
    activities.kinds.keystoneproject.steps,
    activities.kinds.keystoneroleassignment.steps,
    activities.kinds.keystoneservice.steps.account,
    activities.kinds.keystoneservice.steps.catalog,
    activities.kinds.keystoneservice.steps.publish,
    activities.kinds.keystoneuser.steps,
    activities.kinds.mariadbdatabase.steps.delivery,
    activities.kinds.mariadbdatabase.steps.provision,
    activities.kinds.mariadbdatabase.teardown,
    activities.kinds.rabbitmqvhost.steps.provision,
    activities.kinds.rabbitmqvhost.teardown,
)
