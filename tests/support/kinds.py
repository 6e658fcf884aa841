"""The kinds that the product's orders create or read, by the name under which tests list them."""

from activities.api.kubernetes.kinds import BROKER_USER, CERTIFICATE, KORC_REGION, LEASE, MARIADB, SERVICE_ACCOUNT
from tests.support.registry import REGISTRY

KINDS = {
    "BrokerUser" if kind == BROKER_USER else kind.kind: kind
    for kind in (*REGISTRY.child_kinds, MARIADB, CERTIFICATE, SERVICE_ACCOUNT, LEASE)
    if kind != KORC_REGION  # the stack's K-ORC lacks it
}
