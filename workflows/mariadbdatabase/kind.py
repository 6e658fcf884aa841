"""MariaDBDatabase: a schema on the shared MariaDB, and a credential for it that OpenBao issues.

Its functions are in `activities/kinds/mariadbdatabase/`.
"""

from workflows.api import kinds
from workflows.api.mariadbdatabase import MariaDBDatabaseSpec
from workflows.declaration.kind import Beside, Call, Children, ConditionType, OrderKind, Step
from workflows.delivery.secret import delivered_name
from workflows.mariadbdatabase import delivery, gates, manifests, reasons
from workflows.reconcile.payloads import OPENBAO

_DATABASE = ConditionType(
    reasons.DATABASE_READY, metric="MariaDBDatabaseProvision", error=reasons.OPENBAO_ERROR, invalid=reasons.NAME_INVALID
)
_DELIVERY = ConditionType(reasons.DELIVERY_READY, metric="MariaDBDatabaseDelivery", error=reasons.DELIVERY_ERROR)
_PROVISION = Step("provision_database", "provision a schema for {order}", _DATABASE, errors=(OPENBAO,))

KIND = OrderKind(
    resource=kinds.MARIADB_DATABASE,
    spec=MariaDBDatabaseSpec,
    reasons=reasons,
    gates=(gates.dynamic,),
    steps=(
        _PROVISION,
        Step(
            "deliver_database",
            "deliver the credential of {order}",
            _DELIVERY,
            after=_PROVISION,
            skipped=delivery.skipped,
        ),
    ),
    children=(
        Children(kinds.EXTERNAL_SECRET),
        Children(kinds.VAULT_DYNAMIC_SECRET),
        Children(kinds.SECRET),
        Children(kinds.DATABASE, Beside.KEYSTONE),
        Children(kinds.SECRET, Beside.ORDER, name=delivered_name),
    ),
    marks=manifests.marks,
    claim=manifests.reported_claim,
    removal="remove_database",
    stages=(Call("withdraw_database"),),
)
