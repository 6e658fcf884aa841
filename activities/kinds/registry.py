"""The kinds of `workflows.registry` without their workflows, so that the CLI need not import the Temporal SDK."""

from activities.api.declaration import DeclaredKinds
from activities.kinds.controlplane import kind as controlplane
from activities.kinds.credentialrotation import kind as credentialrotation
from activities.kinds.keystoneapplicationcredential import kind as keystoneapplicationcredential
from activities.kinds.keystonecatalogentry import kind as keystonecatalogentry
from activities.kinds.keystoneproject import kind as keystoneproject
from activities.kinds.keystoneroleassignment import kind as keystoneroleassignment
from activities.kinds.keystoneservice import kind as keystoneservice
from activities.kinds.keystoneuser import kind as keystoneuser
from activities.kinds.mariadbdatabase import kind as mariadbdatabase
from activities.kinds.rabbitmqvhost import kind as rabbitmqvhost

ORDER_KINDS = DeclaredKinds(
    keystoneproject.KIND,
    keystoneservice.KIND,
    mariadbdatabase.KIND,
    keystoneuser.KIND,
    keystoneroleassignment.KIND,
    keystoneapplicationcredential.KIND,
    keystonecatalogentry.KIND,
    rabbitmqvhost.KIND,
    credentialrotation.KIND,
)
ALL_KINDS = DeclaredKinds(*ORDER_KINDS, controlplane.KIND)
