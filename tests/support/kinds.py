"""The kinds that the product's orders create or read, by the name under which tests list them."""

from workflows.api.kinds import CERTIFICATE, LEASE, MARIADB, SERVICE_ACCOUNT
from workflows.registry import REGISTRY

KINDS = {kind.kind: kind for kind in (*REGISTRY.child_kinds, MARIADB, CERTIFICATE, SERVICE_ACCOUNT, LEASE)}
