"""The kinds of `workflows.registry` without their workflows, so that the CLI need not import the Temporal SDK."""

from workflows.controlplane import kind as controlplane
from workflows.credentialrotation import kind as credentialrotation
from workflows.declaration.kind import DeclaredKinds
from workflows.keystoneapplicationcredential import kind as keystoneapplicationcredential
from workflows.keystonecatalogentry import kind as keystonecatalogentry
from workflows.keystoneproject import kind as keystoneproject
from workflows.keystoneroleassignment import kind as keystoneroleassignment
from workflows.keystoneservice import kind as keystoneservice
from workflows.keystoneuser import kind as keystoneuser
from workflows.mariadbdatabase import kind as mariadbdatabase
from workflows.rabbitmqvhost import kind as rabbitmqvhost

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
