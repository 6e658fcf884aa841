"""The declarations of all kinds. The watcher and the CLI need no more than these."""

from collections.abc import Collection

from activities.api.orders.declaration import DeclaredKinds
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


def served_kinds(plane_namespaces: Collection[str] | None, *, rotations: bool) -> DeclaredKinds:
    """Returns the kinds for an installation's settings.

    plane_namespaces  the namespaces whose ControlPlanes are managed. With None, the result lacks that kind
    rotations         False leaves CredentialRotations to CobaltCore. Their open runs end at their next signal
    """
    only_in: dict[str, Collection[str]] = {} if rotations else {credentialrotation.KIND.name: ()}
    if plane_namespaces is None:
        return DeclaredKinds(*ORDER_KINDS, only_in=only_in)
    return DeclaredKinds(*ALL_KINDS, only_in={**only_in, controlplane.KIND.name: plane_namespaces})
