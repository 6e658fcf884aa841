"""Finds the orders of a namespace by their children and claims, because an order may be gone or out of reach."""

from collections.abc import Iterable

from activities.api.children.naming import CLAIMS, GRANT, PREFIX
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef, holder_of
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Body


def selector(kind: OrderKind, revoke_request: RevokeRequest) -> dict[str, str]:
    """Returns the label that selects the children and claims of this kind's orders in the revoked namespace."""
    return namespace_label(kind, revoke_request.namespace)


def namespace_label(kind: OrderKind, namespace: str) -> dict[str, str]:
    """Returns the label that the children and claims of this kind's orders in a namespace have, on any cluster."""
    return {f"c5c3.io/{kind.name.lower()}-namespace": namespace}


def order_labels(order: OrderRef) -> dict[str, str]:
    """Returns the labels that the children and claims of the orders with this name have, on any cluster."""
    stem = f"c5c3.io/{order.kind.lower()}"
    return {f"{stem}-name": order.name, f"{stem}-namespace": order.namespace}


def owners(
    kind: OrderKind, revoke_request: RevokeRequest, children: Iterable[Body], claims: Iterable[Body]
) -> list[OrderRef]:
    """Returns the orders on the revoke request's cluster to which these children and claims belong, sorted by name."""
    by_labels: dict[OrderRef, OrderRef] = {}
    for child in children:
        if labelled_ref := _labelled_order(kind, child):
            by_labels[labelled_ref] = labelled_ref
    # After a cluster is renamed, labels still have its previous name, so take the current name from the claim's holder.
    for claim in claims:
        labelled_ref = _labelled_order(kind, claim)
        if labelled_ref is None:
            continue
        claimed = claim["metadata"]["labels"].get(CLAIMS)
        if claimed == PREFIX:
            # An order that has nothing but its child prefix gives no access.
            continue
        if claimed == GRANT:
            # Ignore the holder of a grant's Lease, because it gets the new cluster name only when the order is
            # reconciled.
            by_labels.setdefault(labelled_ref, labelled_ref)
        else:
            holder = holder_of(claim) or labelled_ref
            by_labels[labelled_ref] = labelled_ref.model_copy(update={"cluster": holder.cluster}).under(
                labelled_ref.cluster
            )
    on_cluster = [
        order
        for order in by_labels.values()
        if order.cluster in revoke_request.cluster_names and revoke_request.includes(order)
    ]
    return sorted(on_cluster, key=lambda order: (order.name, order.made_on))


def _labelled_order(kind: OrderKind, body: Body) -> OrderRef | None:
    return kind.labelled_order(body["metadata"].get("labels") or {})
