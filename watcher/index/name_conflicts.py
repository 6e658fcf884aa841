"""Finds the names for which orders compete, so that a deletion signals only the orders that want one of its names.

The comparison may be looser than Keystone's, because a needless signal only costs a reconciliation.
"""

from __future__ import annotations

from os_service_types import ServiceTypes

from activities.clients.kube.cluster import Object
from workflows.api.kinds import KORC_SERVICE
from workflows.declaration.kind import OrderKind
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.order import OrderRef

_TYPES = ServiceTypes()


def desired_names(kind: OrderKind, ref: OrderRef, body: Object) -> tuple[str, ...]:
    """Returns the order's names in one spelling, such as `("Project cafe",)` for the project `Café`."""
    if kind.identity.names is None:
        return ()
    names = []
    for resource, name in kind.identity.names(ref, kind.spec.model_validate(body["spec"])).items():
        key = keystone_name_key(name)
        if resource == KORC_SERVICE:
            # Normalize aliases of a service type, so that `volumev3` conflicts with `block-storage`.
            key = _TYPES.get_all_types(key)[0]
        names.append(f"{resource.kind} {key}")
    return tuple(names)
