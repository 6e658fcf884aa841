"""The modules whose functions implement the declarations of `workflows.registry`."""

import activities.delivery.stores
import activities.keystone.cutoffs
import activities.keystone.removal
import activities.keystone.resync
import activities.kinds.controlplane
import activities.kinds.credentialrotation
import activities.kinds.keystoneapplicationcredential
import activities.kinds.keystonecatalogentry
import activities.kinds.keystoneproject
import activities.kinds.keystoneroleassignment
import activities.kinds.keystoneservice.account
import activities.kinds.keystoneservice.catalog
import activities.kinds.keystoneservice.publish
import activities.kinds.keystoneuser
import activities.kinds.mariadbdatabase.cutoff
import activities.kinds.mariadbdatabase.delivery
import activities.kinds.mariadbdatabase.provision
import activities.kinds.mariadbdatabase.removal.access
import activities.kinds.mariadbdatabase.removal.children
import activities.kinds.mariadbdatabase.removal.data
import activities.kinds.rabbitmqvhost.cutoff
import activities.kinds.rabbitmqvhost.removal
import activities.kinds.rabbitmqvhost.steps
import activities.step.removal
from activities import kinds
from activities.step.functions import StepFunctions

FUNCTIONS = StepFunctions(
    activities.step.removal,
    activities.delivery.stores,
    activities.keystone.removal,
    activities.keystone.cutoffs,
    activities.keystone.resync,
    kinds.controlplane,
    kinds.keystoneproject,
    kinds.keystoneuser,
    kinds.keystoneroleassignment,
    kinds.keystoneapplicationcredential,
    kinds.keystoneservice.catalog,
    kinds.keystoneservice.account,
    kinds.keystoneservice.publish,
    kinds.mariadbdatabase.provision,
    kinds.mariadbdatabase.delivery,
    kinds.mariadbdatabase.removal.access,
    kinds.mariadbdatabase.removal.children,
    kinds.mariadbdatabase.removal.data,
    kinds.mariadbdatabase.cutoff,
    kinds.keystonecatalogentry,
    kinds.rabbitmqvhost.steps,
    kinds.rabbitmqvhost.removal,
    kinds.rabbitmqvhost.cutoff,
    kinds.credentialrotation,
)
